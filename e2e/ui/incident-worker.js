// A worker whose mail API rejects it.

const axios = require("axios");

import(process.env.TYPESCRIPT_CLIENT).then(({ Store, Worker }) =>
  new Worker(new Store(), { concurrency: 20 })
    .handle("mail", ({ payload }) => axios.post(process.env.MAIL_API + payload.path, payload, { proxy: false }))
    .run(),
);
