// Draws the probability of the failure over time, which the `why` command has estimated from branches of the run.
function drawProbability() {
  id("inevitable").hidden = !d.why?.samples.length;
  if (!d.why?.samples.length) return;
  const { samples, decisive, decisive_delay, is_inevitable_from_start } = d.why;
  const counts = ({ branches, failed_without, failed_with }) => `${failed_without} of ${branches} branches fail without it, and ${failed_with} with it.`;
  const lines = (decisive_delay ? [decisive_delay] : []).map(delay => `At ${s(delay.at_us)}, ${delay.sentence}: ${counts(delay.comparison)}`);
  if (decisive) lines.push(`The decisive event is number ${decisive.event}, at ${s(decisive.at_us)}: ${decisive.sentence}. ${counts(decisive.comparison)}`);
  else if (!is_inevitable_from_start) lines.push("No single event decides the failure.");
  else if (!lines.length) lines.push("Almost every branch fails, so the failure does not depend on timing.");
  id("decisive").textContent = lines.join(" ");
  const chart = id("probability"), ink = chart.getContext("2d"), ratio = window.devicePixelRatio || 1;
  const style = getComputedStyle(document.documentElement), of = name => style.getPropertyValue("--" + name).trim();
  const width = chart.clientWidth, height = 150, left = 44, last = samples.at(-1).at_us * 1.05 || 1;
  chart.width = width * ratio; chart.height = height * ratio; chart.style.height = height + "px";
  ink.setTransform(ratio, 0, 0, ratio, 0, 0); ink.font = "11px sans-serif";
  const x = at => left + at / last * (width - left), y = share => 10 + (1 - share) * (height - 36);
  for (const share of [0, 0.5, 1]) {
    ink.fillStyle = of("line"); ink.fillRect(left, y(share), width - left, 1);
    ink.fillStyle = of("text"); ink.fillText(share * 100 + " %", 4, y(share) + 4);
  }
  const marks = Math.max(1, Math.min(8, Math.floor((width - left) / 90)));
  for (let i = 0; i < marks; i++) ink.fillText(s(last * i / marks), x(last * i / marks), height - 6);
  if (decisive) { ink.fillStyle = of("blamed"); ink.fillRect(x(decisive.at_us) - 1, 0, 2, height - 20); }
  const points = samples.map(sample => [x(sample.at_us), y(sample.failed / sample.branches), Math.sqrt(sample.branches)]);
  ink.strokeStyle = ink.fillStyle = of("login");
  ink.beginPath(); for (const [px, py] of points) ink.lineTo(px, py); ink.stroke();
  for (const [px, py, radius] of points) { ink.beginPath(); ink.arc(px, py, radius, 0, 2 * Math.PI); ink.fill(); }
}
