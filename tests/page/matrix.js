"use strict";
// Appended to the page of a matrix in which a put fails at a lagging member. Posts the list of failed checks to the parent frame.
{
  const texts = selector => [...document.querySelectorAll(selector)].map(it => it.textContent).join();
  const choose = (name, value) => Object.assign(document.getElementById(name), { value }).dispatchEvent(new Event("change"));
  const checks = { "the grid has a row for the call": texts("#grid tr + tr th").split(",").includes("put") };
  choose("phase", "after");
  checks["a square shows what the caller got"] = texts("#grid tr:has(.failed) td").startsWith(",denied,failed,,");
  checks["a failing square opens its run"] = /^put--role-deleted--lagging--after--.*\.html$/.test(document.querySelector("#grid .failed a").getAttribute("href"));
  checks["nothing is wider than the screen"] = document.documentElement.scrollWidth <= window.innerWidth;
  choose("change", "user-deleted");
  checks["the choice of a change selects cells"] = texts("#grid td") === "";
  const failures = Object.keys(checks).filter(description => !checks[description]);
  const scheme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  parent.postMessage(`${scheme}, ${window.innerWidth} wide: ${failures.length ? failures.join("; ") : "all checks passed"}`, "*");
}
