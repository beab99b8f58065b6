// Draws the steps of the race as a sequence diagram: one column for each client and member, one row for each step.
// In the data, a client is a string and a member is a number.
{
  const all = [...new Set(d.race.flatMap(step => [step.from, step.to]))].filter(who => who !== null);
  const columns = [...all.filter(who => typeof who === "string"), ...all.filter(who => typeof who === "number").sort((a, b) => a - b)];
  const width = 100 / columns.length, centre = who => (columns.indexOf(who) + .5) * width;
  const add = (parent, className, text, left, span) => {
    const element = parent.appendChild(document.createElement("div"));
    element.className = className; element.textContent = text;
    if (left !== undefined) Object.assign(element.style, { marginLeft: left + "%", width: span + "%" });
    return element;
  };
  const row = (className, time, text) => {
    const line = add(id("race"), "step " + className, "");
    add(line, "time", time);
    const lanes = add(line, "lanes", "");
    lanes.style.backgroundSize = width + "% 100%";
    add(line, "text", text);
    return lanes;
  };
  id("raced").hidden = !d.race.length;
  const head = row("head", "", "");
  for (const who of columns) add(head, "name", typeof who === "number" ? "n" + who : who, 0, width);
  for (const step of d.race) {
    const lanes = row(step.kind + (step.is_blamed ? " blamed" : ""), s(step.at_us), step.text);
    if (step.from === null) add(lanes, "note", step.label, 0, 100);
    else if (step.to === null) add(lanes, "note", step.label, centre(step.from) - width / 2, width);
    else {
      const [a, b] = [centre(step.from), centre(step.to)];
      add(lanes, a < b ? "arrow right" : "arrow left", "", Math.min(a, b), Math.abs(a - b)).appendChild(document.createElement("span")).textContent = step.label;
    }
  }
}
