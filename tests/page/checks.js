"use strict";
// Appended to the HTML report of a run. Simulates user input and posts the list of failed checks to the parent frame.
{
  const failures = [];
  const check = (description, passed) => { if (!passed) failures.push(description); };
  const press = key => document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
  const visibleSpan = () => to - from;
  try {
    const labels = [...id("summary").querySelectorAll("dt")].map(term => term.textContent);
    check("the verdict has labelled lines", /^property,expected,observed,call \d+/.test(labels.join()));
    check("the timeline opens on the failure", visibleSpan() < d.end);
    const lanes = [...id("race").querySelectorAll(".head .name")].map(name => name.textContent);
    check("the race has lanes for clients and members", lanes.some(name => /^n\d$/.test(name)) && lanes.some(name => !/^n\d$/.test(name)));
    const steps = [...id("race").querySelectorAll(".step:not(.head)")];
    const isInside = step => {
      const [mark, area] = [step.querySelector(".arrow, .note"), step.querySelector(".lanes")].map(part => part.getBoundingClientRect());
      return mark.width > 10 && mark.left >= area.left - 1 && mark.right <= area.right + 1;
    };
    check("each step of the race is drawn in its lanes", steps.length === d.race.length && steps.length > 3 && steps.every(isInside));
    press("a");
    check("`a` shows everything", from === 0 && to === d.end);
    press("+");
    check("`+` zooms in", visibleSpan() < d.end);
    const [before, width] = [from, visibleSpan()];
    press("ArrowRight");
    check("the right arrow pans right", from > before && Math.abs(visibleSpan() - width) < 1);
    press("ArrowLeft");
    check("the left arrow pans back", Math.abs(from - before) < 1);
    press("-");
    check("`-` zooms out", visibleSpan() > width);
    press("f");
    const verdictCalls = d.calls.filter(call => named.has(call.number));
    check("`f` shows the failure", verdictCalls.length > 0 && visibleSpan() < d.end && verdictCalls.every(call => call.from >= from && call.from <= to));
    press("n");
    const text = id("detail").textContent;
    check("`n` shows a call named in the verdict", text.startsWith(`call: ${verdictCalls[0].number} `));
    press("n");
    check("`n` moves to the next call", verdictCalls.length === 1 || id("detail").textContent !== text);
    press("p");
    check("`p` moves to the previous call", id("detail").textContent === text);
    press("/");
    check("`/` focuses the call search", document.activeElement === id("find-call"));
    id("find-call").value = "no such call"; id("find-call").oninput();
    check("the call search hides calls that do not match", id("calls").querySelectorAll("tbody tr").length === 0);
    press("a");
    check("heartbeats are hidden", visible.length > 0 && !visible.some(m => m.beats));
    const lost = [...id("missed").querySelectorAll("button")].find(button => button.textContent.startsWith("n2 did not get appends of n"));
    check("missed appends are listed for the partitioned member", lost?.textContent.includes(": partition (") && lost.textContent.includes("entries"));
    lost?.click();
    check("clicking the missed appends shows their messages", visibleSpan() < d.end && visible.length <= MESSAGES && visible.some(m => m.to === 2 && m.lost === "partition"));
    check("each message has a row", id("messages").querySelectorAll("tbody tr").length === visible.length);
    check("a lost message is labelled as lost", id("messages").textContent.includes("lost: partition"));
    press("m");
    const first = id("message").textContent;
    check("`m` shows the details of a message", /^n\d to n\d: sent: .* message: .* term: \d/.test(first));
    press("m"); press("M");
    check("`M` moves to the previous message", id("message").textContent === first);
    id("find-message").value = "lost"; id("find-message").oninput();
    check("the message search hides messages that do not match", visible.length > 0 && visible.every(m => m.lost !== null));
    id("find-message").value = ""; id("find-message").oninput();
    press("a"); press("h");
    check("`h` shows heartbeats", visible.some(m => m.beats));
    check("messages are not listed when there are too many", visible.length > MESSAGES && id("messages").querySelectorAll("tbody tr").length === 0
      && id("count").textContent.includes("zoom in"));
    id("fit").click();
    check("messages are listed after zooming in", visible.length > 0 && id("messages").querySelectorAll("tbody tr").length === visible.length);
    press("h");
    check("the plan is shown", id("plan").textContent.includes("[[client]]"));
    check("nothing is wider than the screen", document.documentElement.scrollWidth <= window.innerWidth);
    const luminance = colour => { const [r, g, b] = colour.match(/\d+/g).map(Number); return .3 * r + .6 * g + .1 * b; };
    const style = getComputedStyle(document.body);
    check("the text has enough contrast", Math.abs(luminance(style.color) - luminance(style.backgroundColor)) > 150);
    const isDark = matchMedia("(prefers-color-scheme: dark)").matches;
    check("the background follows the preferred colour scheme", isDark === luminance(style.backgroundColor) < 128);
  } catch (error) {
    failures.push(String(error));
  }
  const scheme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  parent.postMessage(`${scheme}, ${window.innerWidth} wide: ${failures.length ? failures.join("; ") : "all checks passed"}`, "*");
}
