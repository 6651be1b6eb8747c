// Drives Chromium for TestMonitoringPage: node browser.cjs URL FOLDER USER PASSWORD. It reads a step from each line and answers with a
// line of JSON.
const { chromium } = require("playwright-core");
const assert = require("assert");
const [url, folder, username, password] = process.argv.slice(2);

(async () => {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM });
  const viewport = { width: 1240, height: 800 };
  const page = await browser.newPage({ viewport, httpCredentials: { username, password } }), still = await browser.newPage({ viewport, javaScriptEnabled: false });
  const problems = [];
  page.on("console", (m) => problems.push("console: " + m.text()));
  page.on("pageerror", (e) => problems.push("error: " + e));
  page.on("request", (r) => r.url().startsWith(url) || problems.push("request: " + r.url()));
  await page.goto(url);

  const steps = {
    live: (text) => page.getByText(text).filter({ visible: true }).first().waitFor(),
    // The page stays logged in over its updates, although only /login asks for the password.
    async login() {
      await page.getByRole("link", { name: "Log in", exact: true }).click();
      await page.getByRole("link", { name: "Log in", exact: true }).waitFor({ state: "detached" });
      await page.getByText(await page.textContent(".headline p")).waitFor({ state: "detached" });
      assert.equal(await page.getByRole("link", { name: "log in" }).count(), 0);
    },
    // Screenshots, and axe's rules for contrast, headings, names and roles.
    async shoot(name) {
      await page.evaluate(require("axe-core").source);
      for (const [look, colorScheme, width] of [["phone", "light", 390], ["dark", "dark", 1240], ["light", "light", 1240]]) {
        await page.setViewportSize({ ...viewport, width });
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: `${folder}/${name}-${look}.png`, fullPage: true, caret: "initial" });
        assert(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), "the page scrolls sideways");
        assert(await page.$$eval(".hosts td", (all) => all.every((c) => c.getBoundingClientRect().right <= innerWidth)), "a host's state is out of sight");
        for (const v of (await page.evaluate("axe.run({preload: false})")).violations) problems.push(`${look}: ${v.help}: ${v.nodes[0].html}`);
      }
    },
    // The keyboard opens an explanation, which keeps the focus and stays open over an update.
    async keys() {
      for (let n = 0; !(await page.locator("summary:focus").count()); assert(n++ < 12)) await page.keyboard.press("Tab");
      await page.keyboard.press("Enter");
      await page.getByText(await page.textContent(".headline p")).waitFor({ state: "detached" });
      assert(await page.locator("details[open] summary:focus").count());
    },
    async story() {
      await page.getByText("See all events").press("Enter");
      await page.waitForURL(/failovers/);
      while (await page.getByText("is not over").count()) await page.waitForTimeout(1000).then(() => page.reload());
      for (const kind of ["svg", "png"]) {
        const [file] = await Promise.all([page.waitForEvent("download"), page.locator(`#${kind}:visible`).press("Enter")]);
        await file.saveAs(`${folder}/picture.${kind}`);
      }
    },
    back: () => page.goto(url).then(() => {}),
    // Each figure, by SHOW, row and column, without JavaScript.
    async figures() {
      await still.goto(url);
      return still.$$eval("[data-show]", (all) => Object.fromEntries(all.map((of) => [of.dataset.show, [...(of.tBodies?.[0].rows ?? [of])].map((row) =>
        Object.fromEntries([...of.querySelectorAll("[data-column]")].map((c) => {
          const cell = row.cells?.[c.cellIndex] ?? c;
          return [c.dataset.column, cell.querySelector("data")?.value ?? cell.textContent.trim()];
        })))])));
    },
  };
  for await (const line of require("readline").createInterface({ input: process.stdin })) {
    const [step, ...words] = line.split(" ");
    const figures = await steps[step](words.join(" ")).catch((e) => { problems.push(e.stack); });
    console.log(JSON.stringify({ figures, problems: problems.splice(0) }));
  }
  await browser.close();
})();
