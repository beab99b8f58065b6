"use strict";
// Appended to a page whose names and keys contain markup. Posts the list of failed checks to the parent frame.
{
  const shown = [...document.querySelectorAll("#race, section")].map(part => part.textContent).join();
  const failures = Object.entries({
    "the key is shown as text": shown.includes("put <\/script></pre><img"),
    "the client is shown as text": shown.includes("<b>{{body}}&amp;"),
    "the page of a run draws what separates its orders": !document.querySelector("#race") ||
      document.querySelector("#separation").textContent.includes('A: "<b>r</b>" is applied') && document.querySelectorAll("#orders .fail code").length === 2,
    "no markup takes effect": !document.querySelector("img, b") && !window.injected,
    "nothing is wider than the screen": document.documentElement.scrollWidth <= window.innerWidth,
  }).filter(([, passed]) => !passed).map(([description]) => description);
  const scheme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  parent.postMessage(`${scheme}, ${window.innerWidth} wide: ${failures.length ? failures.join("; ") : "all checks passed"}`, "*");
}
