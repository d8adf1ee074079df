// A worker whose steps each call the shop's API, with the path /KIND/ORDER.

const axios = require("axios");

const call = async ({ kind, payload }) => {
  await axios.post(`${process.env.SHOP_API}/${kind}/${payload}`, {}, { proxy: false });
};

import(process.env.TYPESCRIPT_CLIENT).then(({ Store, Worker }) =>
  new Worker(new Store(), { concurrency: 4 }).handle("orders", call).run(),
);
