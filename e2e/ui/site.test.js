// Opens the manual's site, which is in the directory SITE. `cargo verify site` builds it and runs this.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { pathToFileURL } = require("node:url");
const { chromium } = require("playwright-core");

const site = process.env.SITE;
const read = (name) => fs.readFileSync(path.join(site, name), "utf8");
const pages = fs.readdirSync(site).filter((name) => name.endsWith(".html"));
let browser, page;
const open = (name) => page.goto(pathToFileURL(path.join(site, name)).href);

before(async () => {
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM });
  page = await browser.newPage();
});
after(() => browser.close());

// `cargo verify imports` checks the same links against GitHub's anchors, which mdBook derives by rules of its own.
test("links lead to existing pages and headings", () => {
  const broken = [];
  for (const name of pages) {
    const [main] = read(name).match(/<main>.*<\/main>/s) ?? [""];
    for (const [, link] of main.matchAll(/<(?:a|img) [^>]*?(?:href|src)="([^"]*)"/g)) {
      if (/^[a-z]+:/.test(link)) continue;
      const [file, anchor] = decodeURI(link).split("#");
      const target = file || name;
      const exists = !target.startsWith("../") && fs.existsSync(path.join(site, target));
      if (!exists || (anchor && !read(target).includes(` id="${anchor}"`))) broken.push(`${name}: ${link}`);
    }
  }
  assert.deepEqual(broken, []);
});

test("every diagram is drawn", async () => {
  const illustrated = pages.filter((name) => read(name).includes("language-mermaid"));
  assert.notDeepEqual(illustrated, []);
  const errors = [];
  for (const name of illustrated) {
    await open(name);
    await page.waitForSelector("html[data-diagrams=drawn]");
    const failed = await page.locator(".diagram:not(:has(svg))").allTextContents();
    errors.push(...failed.map((error) => `${name}: ${error}`));
  }
  assert.deepEqual(errors, []);
});

test("examples are highlighted", async () => {
  await open("tutorial.html");
  for (const language of ["sh", "yaml"]) await page.waitForSelector(`code.language-${language} .hljs-string`);
});

test("search finds a page", async () => {
  await open("index.html");
  await page.keyboard.press("/");
  await page.locator("#mdbook-searchbar").pressSequentially("point-in-time restore");
  await page.waitForSelector('#mdbook-searchresults a[href^="backups.html"]');
});
