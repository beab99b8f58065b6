// Message view of the report: shows the raft messages in the timeline's visible range as arrows between members and as
// table rows.
// Similar messages are encoded as one list: their shared fields, then two values per message. The first is the time in
// milliseconds since the previous message was sent. The second is the latency in milliseconds, or the reason why the
// message was lost.
const MESSAGES = 500, LINE = 44;
const kinds = {
  "app": ["append", "done"], "app-resp": ["append response", "unknown"], "app-reject": ["append rejection", "refused"],
  "heartbeat": ["heartbeat", "unknown"], "heartbeat-resp": ["heartbeat response", "unknown"],
  "pre-vote": ["pre-vote request", "login"], "pre-vote-resp": ["pre-vote", "login"], "pre-vote-reject": ["pre-vote rejection", "refused"],
  "vote": ["vote request", "login"], "vote-resp": ["vote", "login"], "vote-reject": ["vote rejection", "refused"],
  "snap": ["snapshot", "fault"], "prop": ["forwarded proposal", "leads"], "timeout-now": ["leadership transfer", "login"],
  "read-index": ["read index", "leads"], "read-index-resp": ["read index response", "leads"],
};
const messages = [];
for (const [from, to, kind, term, index, entries, commit, figures] of d.messages || []) {
  const [name, colour] = kinds[kind] || [kind, "unknown"], beats = kind.startsWith("heartbeat");
  for (let i = 0, sent = 0; i < figures.length; i += 2) {
    sent += figures[i] * 1000;
    const end = figures[i + 1], lost = typeof end === "string" ? end : null, arrived = typeof end === "number" ? sent + end * 1000 : null;
    messages.push({ sent, arrived, lost, from, to, kind, name, colour, term, index, entries, commit, beats });
  }
}
messages.sort((a, b) => a.sent - b.sent);
const span = (a, b) => a === b ? `${a}` : `${a} to ${b}`;
// An append carries the index of the entry before its first one. Show the range of entries that it contains instead.
const indices = m => m.kind === "app" && m.entries ? span(m.index + 1, m.index + m.entries) : m.index || "";
const became = m => m.lost !== null ? `lost: ${m.lost}` : m.arrived === null ? "in flight at the end" : s(m.arrived);
const messageCells = m => [s(m.sent), became(m), "n" + m.from, "n" + m.to, m.name, m.term, indices(m), m.entries || "", m.commit || ""];
const messageHeads = ["sent", "arrived", "from", "to", "message", "term", "index", "entries", "committed"];
const describe = m => m.description ??= `n${m.from} to n${m.to}: ${messageHeads.map((h, i) => i === 2 || i === 3 ? "" : `${h}: ${messageCells(m)[i]}`).filter(x => x).join("   ")}`;
const arrows = id("arrows"), ink = arrows.getContext("2d");
let visible = [], lines = [], chosen = null;
id("talk").hidden = !messages.length;
id("silent").hidden = !!messages.length;
id("silent").textContent = d.messages ? "The members exchanged no messages."
  : "This history does not record messages between members. Histories from earlier versions, from etcd and from real clusters never do.";

// Lists the lost appends and snapshots, which explain why a member lagged. Each button zooms to its messages.
function missed(inSpan) {
  const by = new Map();
  for (const m of inSpan) if (m.lost !== null && (m.kind === "app" || m.kind === "snap")) {
    const key = `n${m.to} did not get ${m.kind === "app" ? "appends" : "snapshots"} of n${m.from}: ${m.lost}`;
    const those = by.get(key) || { count: 0, first: Infinity, last: 0, from: m.sent, to: m.sent };
    those.count++; those.to = m.sent;
    if (m.entries) { those.first = Math.min(those.first, m.index + 1); those.last = Math.max(those.last, m.index + m.entries); }
    by.set(key, those);
  }
  id("missed").textContent = "";
  for (const [what, those] of by) {
    const button = document.createElement("button");
    button.textContent = `${what} (${those.count}${those.last ? `, entries ${span(those.first, those.last)}` : ""})`;
    button.onclick = () => { const room = 2e4 + (those.to - those.from) / 4; show(those.from - room, those.to + room); };
    id("missed").append(button);
  }
}
function drawMessages() {
  if (!messages.length) return;
  const wanted = id("find-message").value.toLowerCase(), beats = id("heartbeats").checked;
  const inSpan = messages.filter(m => m.sent <= to && (m.arrived ?? m.sent) >= from);
  missed(inSpan);
  visible = inSpan.filter(m => (beats || !m.beats) && (!wanted || describe(m).toLowerCase().includes(wanted)));
  const many = visible.length > MESSAGES;
  id("fit").hidden = !many;
  id("count").textContent = `${visible.length.toLocaleString("en")} message${visible.length === 1 ? "" : "s"} from ${s(from)} to ${s(to)}`
    + (many ? `: too many to show, zoom in until there are ${MESSAGES} at most` : "");
  if (!visible.includes(chosen)) chosen = null;
  drawArrows(many ? [] : visible);
  table("messages", many ? null : messageHeads, (many ? [] : visible).map(m => ({ cells: messageCells(m), mark: m.lost !== null ? "named" : "" })));
}
function drawArrows(those) {
  const style = getComputedStyle(document.documentElement), of = name => style.getPropertyValue("--" + name).trim();
  const width = arrows.clientWidth, height = d.members.length * LINE, ratio = window.devicePixelRatio || 1;
  arrows.width = width * ratio; arrows.height = height * ratio; arrows.style.height = height + "px";
  ink.setTransform(ratio, 0, 0, ratio, 0, 0); ink.font = "11px sans-serif";
  const x = at => LEFT + (at - from) / (to - from) * (width - LEFT), y = member => (member - .5) * LINE;
  ink.fillStyle = of("ground"); ink.fillRect(0, 0, width, height);
  ink.strokeStyle = of("line"); ink.lineWidth = 1;
  d.members.forEach((_, m) => { ink.beginPath(); ink.moveTo(LEFT, y(m + 1)); ink.lineTo(width, y(m + 1)); ink.stroke(); });
  lines = those.map(m => {
    // The arrow of a message that never arrived ends partway.
    const gone = m.arrived === null, a = [x(m.sent), y(m.from)], whole = y(m.to) - a[1];
    const b = gone ? [a[0] + 8, a[1] + whole * .4] : [x(m.arrived), y(m.to)];
    ink.strokeStyle = ink.fillStyle = of(m.lost !== null ? "blamed" : m.colour);
    ink.lineWidth = m === chosen ? 4 : 1.3; ink.setLineDash(gone ? [4, 3] : []);
    ink.beginPath(); ink.moveTo(...a); ink.lineTo(...b); ink.stroke(); ink.setLineDash([]);
    ink.save(); ink.translate(...b); ink.rotate(Math.atan2(b[1] - a[1], b[0] - a[0])); ink.beginPath();
    if (m.lost !== null) { ink.moveTo(-4, -4); ink.lineTo(4, 4); ink.moveTo(-4, 4); ink.lineTo(4, -4); ink.stroke(); }
    else { ink.moveTo(0, 0); ink.lineTo(-7, -3); ink.lineTo(-7, 3); ink.fill(); }
    ink.restore();
    return [a, b, m];
  });
  ink.fillStyle = of("ground"); ink.fillRect(0, 0, LEFT - 2, height); ink.fillStyle = of("text");
  d.members.forEach((_, m) => ink.fillText(`n${m + 1}`, 4, y(m + 1) + 4));
}
// Returns the message whose arrow is nearest to the pointer, if one is within 8 pixels.
function pointed(event) {
  const edge = arrows.getBoundingClientRect(), px = event.clientX - edge.left, py = event.clientY - edge.top;
  let best = 8, found = null;
  for (const [[ax, ay], [bx, by], m] of lines) {
    const [dx, dy] = [bx - ax, by - ay], along = Math.max(0, Math.min(1, ((px - ax) * dx + (py - ay) * dy) / (dx * dx + dy * dy || 1)));
    const far = Math.hypot(px - ax - along * dx, py - ay - along * dy);
    if (far < best) { best = far; found = m; }
  }
  return found;
}
function choose(message) {
  chosen = message; id("message").textContent = message ? describe(message) : "";
  drawArrows(visible.length > MESSAGES ? [] : visible);
}
// Selects the next (`by` = 1) or previous (`by` = -1) visible message.
function step(by) {
  if (!visible.length || visible.length > MESSAGES) return;
  const place = visible.indexOf(chosen);
  choose(visible[place < 0 ? (by > 0 ? 0 : visible.length - 1) : (place + by + visible.length) % visible.length]);
}
arrows.onwheel = canvas.onwheel; arrows.onpointerdown = canvas.onpointerdown;
arrows.onpointermove = event => {
  if (drag) canvas.onpointermove(event);
  else { const message = pointed(event) || chosen; id("message").textContent = message ? describe(message) : ""; }
};
arrows.onclick = event => choose(pointed(event));
id("heartbeats").onchange = id("find-message").oninput = drawMessages;
// Zooms in around the middle of the visible range until all its messages can be shown.
id("fit").onclick = () => {
  const middle = (from + to) / 2, after = visible.findIndex(m => m.sent >= middle), half = Math.floor(MESSAGES * .4);
  const centre = after < 0 ? visible.length : after, first = Math.max(0, Math.min(centre - half, visible.length - 2 * half));
  show(visible[first].sent, visible[first + 2 * half - 1].sent);
};
Object.assign(keys, { m: () => step(1), M: () => step(-1), h: () => id("heartbeats").click() });
