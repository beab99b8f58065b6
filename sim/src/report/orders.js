// Draws what separates the failing orders of a race from the passing ones, as the `explore` command has found it.
if (d.orders) {
  const { events, failed, failed_by_property: byProperty, passed, unreached, separation, conclusion, reached, possible } = d.orders;
  const add = (parent, tag, className, text) => {
    const element = parent.appendChild(document.createElement(tag));
    element.className = className; element.textContent = text;
    return element;
  };
  id("ordered").hidden = false;
  id("conclusion").textContent = `${reached} of ${possible} orders reached` + (conclusion ? `; the race ${conclusion}.` : ".");
  for (const [first, second] of separation) {
    const row = add(id("separation"), "div", "precedence", "");
    add(row, "div", "note", `${first}: ${events[first]}`);
    add(add(row, "div", "arrow right", ""), "span", "", "before");
    add(row, "div", "note", `${second}: ${events[second]}`);
  }
  const decisive = new Set(separation.flat());
  const failures = Object.keys(byProperty).length ? Object.entries(byProperty) : [["fail", failed]];
  for (const [title, orders] of [...failures, ["pass", passed], ["not reached", Object.keys(unreached)]]) {
    if (!orders.length) continue;
    add(id("orders"), "dt", "", `${title} (${orders.length})`);
    const list = add(id("orders"), "dd", failures.some(([name]) => name === title) ? "fail" : title, "");
    for (const order of orders) {
      const name = add(list, "code", "", "");
      name.title = unreached[order] ?? [...order].map(letter => events[letter]).join(", then ");
      for (const letter of order) add(name, decisive.has(letter) ? "strong" : "span", "", letter);
    }
  }
  add(id("orders"), "dt", "", "events");
  add(id("orders"), "dd", "", [..."skcarKCAR"].filter(letter => events[letter]).map(letter => `${letter}: ${events[letter]}`).join(", "));
}
