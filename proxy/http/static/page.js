// This script keeps the page current: the server sends changed sections, which are patched in.

"use strict";

const live = document.getElementById("live");

// Patch `old` to match `fresh`. Equal nodes stay, so that what the user has opened, selected or scrolled is preserved.
// Elements with a key are matched wherever they have moved.
function renew(old, fresh) {
  const keyed = new Map([...old.children].map((child) => [child.dataset.key, child]));
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const key = keyOf(child);
    const known = key === undefined ? next : keyed.get(key);
    if (!known || known.nodeName !== child.nodeName || keyOf(known) !== key) {
      old.insertBefore(child, next);
      continue;
    }
    if (known === next) next = next.nextSibling;
    else old.insertBefore(known, next);
    if (known.nodeType === Node.TEXT_NODE) {
      if (known.data !== child.data) known.data = child.data;
    } else {
      renewAttributes(known, child);
      if (known.dataset.plan === undefined) renew(known, child);  // A plan is loaded separately.
    }
  }
  while (next) {
    const gone = next;
    next = next.nextSibling;
    gone.remove();
  }
}

function renewAttributes(known, fresh) {
  for (const { name } of [...known.attributes]) {
    if (!fresh.hasAttribute(name) && name !== "open") known.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (known.getAttribute(name) !== value) known.setAttribute(name, value);
  }
}

function keyOf(node) {
  return node.dataset?.key;
}

// Convert the server's times to the browser's time zone.
function localize(root) {
  for (const time of root.querySelectorAll("time")) {
    const when = new Date(time.dateTime);
    const isToday = when.toDateString() === new Date().toDateString();
    time.textContent = isToday ? clock(when) : `${when.toLocaleDateString()} ${clock(when)}`;
    time.title = when.toLocaleString();
  }
}

function clock(when) {
  return when.toLocaleTimeString(undefined, { hourCycle: "h23" });
}

function show(parts) {
  for (const [id, html] of Object.entries(parts)) {
    const template = document.createElement("template");
    template.innerHTML = html;
    localize(template.content);
    renew(document.getElementById(id), template.content);
  }
  document.title = `${document.querySelector("h1").textContent} · duckraft`;
}

function say(state, text) {
  document.documentElement.dataset.live = state;
  if (live.textContent !== text) live.textContent = text;
}

// Load a plan when the user opens it.
document.addEventListener("toggle", async ({ target }) => {
  const session = target.dataset?.plan;
  if (session === undefined || !target.open || target.children.length > 1) return;
  const answer = await fetch(`/sessions/${encodeURIComponent(session)}/plan`);
  target.insertAdjacentHTML("beforeend", answer.ok ? await answer.text() : "<p>The plan cannot be loaded.</p>");
}, true);

document.addEventListener("click", async ({ target }) => {
  const path = target.dataset?.post;
  if (path === undefined || !confirm(`${target.title}?`)) return;
  const answer = await fetch(path, { method: "POST" });
  if (!answer.ok) alert(await answer.text());
});

// Show the values of a chart under the pointer.
document.addEventListener("pointermove", ({ target, clientX }) => {
  const drawing = target.closest?.(".drawing");
  document.querySelectorAll(".drawing output").forEach((old) => old.parentNode !== drawing && old.remove());
  if (!drawing) return;
  const { unit, slots, ends, step, lines } = JSON.parse(drawing.dataset.chart);
  const { left, width } = drawing.getBoundingClientRect();
  const back = Math.round((1 - (clientX - left) / width) * (slots - 1));
  const labels = Object.entries(lines).map(([name, values]) => `${values.at(-1 - back) ?? "–"} ${name}`);
  const output = drawing.querySelector("output") ?? drawing.appendChild(document.createElement("output"));
  const place = 1 - back / (slots - 1);
  output.className = place < 0.3 ? "left" : place > 0.7 ? "right" : "middle";
  output.style.left = `${place * 100}%`;
  const text = document.createElement("span");
  text.textContent = `${clock(new Date(ends - back * step))}: ${labels.join(", ")} ${unit && `(${unit})`}`;
  output.replaceChildren(text);
});

const SILENCE_MS = 5000;  // The server sends an event every second.
let changes;
let heardAt = Date.now();
let askedAt;

function listen() {
  changes?.close();
  askedAt = Date.now();
  changes = new EventSource("/changes");
  changes.onmessage = (event) => {
    heardAt = Date.now();
    show(JSON.parse(event.data));
    say("yes", "live");
  };
  changes.onerror = complain;
}

function complain() {
  say("no", `no response since ${clock(new Date(heardAt))}`);
}

// A browser may not notice that the server is gone, and it stops reconnecting after one refusal.
setInterval(() => {
  if (Date.now() - heardAt < SILENCE_MS) return;
  complain();
  if (Date.now() - askedAt >= SILENCE_MS) listen();
}, 1000);

listen();
localize(document);
