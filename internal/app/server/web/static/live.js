// Keeps <main> equal to what the server renders. Elements are changed in place, so focus, scroll, typed text and open details stay.
const main = document.querySelector("main");
const indicator = document.getElementById("connection");
const silenceLimit = 40_000; // more than two of the server's heartbeats
const retryAfter = 3000;
let source, timer, undrawn;
let heard = new Date();

const keyOf = (node) => `${node.nodeName}#${node.id ?? ""}`;

function patch(node, wanted) {
  if (node.isEqualNode(wanted)) return;
  if (node.nodeType !== Node.ELEMENT_NODE) {
    node.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  patchChildren(node, wanted);
}

// Pairs children by tag and id, in their order. Moving an element would reset it, so text makes way for elements.
function patchChildren(parent, wanted) {
  const unused = new Map();
  for (const child of parent.children) {
    if (!unused.has(keyOf(child))) unused.set(keyOf(child), []);
    unused.get(keyOf(child)).push(child);
  }
  const pairs = [...wanted.childNodes].map((child) => [unused.get(keyOf(child))?.shift(), child]);
  for (const child of [...unused.values()].flat()) child.remove();
  let at = parent.firstChild;
  const drop = () => {
    const next = at.nextSibling;
    at.remove();
    at = next;
  };
  for (let [old, child] of pairs) {
    if (child instanceof Text && at instanceof Text) old = at;
    else while (at instanceof Text) drop();
    if (old) patch(old, child);
    if (old === at) at = at.nextSibling;
    else parent.insertBefore(old ?? child, at);
  }
  while (at) drop();
}

// A log stands still for somebody who has scrolled back in it, or is selecting from it.
function readingLog() {
  const log = document.getElementById("log");
  return log && (log.scrollTop < -8 || (!getSelection().isCollapsed && log.contains(getSelection().anchorNode)));
}

function draw() {
  if (!undrawn || readingLog()) return;
  const [title, ...html] = undrawn;
  undrawn = null;
  const template = document.createElement("template");
  template.innerHTML = html.join("");
  const focused = document.activeElement;
  const wasBusy = document.getElementById("busy");
  patchChildren(main, template.content);
  if (focused !== document.activeElement) focused.focus({ preventScroll: true }); // its row has moved
  document.title = `${document.getElementById("lab") ? "Lab: " : ""}${title} · pxrun`;
  if (wasBusy) document.getElementById("successor")?.click();
}

function indicate(className, text) {
  if (indicator.textContent !== text) Object.assign(indicator, { className, textContent: text });
}

function later(work, delay) {
  clearTimeout(timer);
  timer = setTimeout(work, delay);
}

function alive() {
  heard = new Date();
  indicate("badge dim", "connected");
  later(lost, silenceLimit);
}

async function lost() {
  source.close();
  indicate("stale", `Not connected. This page is ${Math.ceil((new Date() - heard) / 60_000)} min old. Trying again…`);
  later(connect, retryAfter * (1 + Math.random()));
  const response = await fetch(main.dataset.stream, { method: "HEAD", signal: AbortSignal.timeout(retryAfter) }).catch(() => null);
  if (response?.status === 401) location.reload(); // shows the sign-in page, which leads back here
}

// A hidden tab gives up its stream: over HTTP/1.1 a browser has only six connections to a server.
function connect() {
  source?.close();
  clearTimeout(timer);
  if (indicator.className !== "stale") indicate("badge dim", "connecting");
  if (document.hidden) return;
  let parts = [];
  source = new EventSource(main.dataset.stream);
  source.addEventListener("error", () => later(lost, 500)); // leaving the page is an error too
  source.addEventListener("ping", alive);
  source.addEventListener("message", (event) => {
    undrawn = parts = JSON.parse(event.data).map((part) => (typeof part === "number" ? parts[part] : part));
    draw();
    alive();
  });
  later(lost, silenceLimit);
}

document.addEventListener("visibilitychange", connect);
window.addEventListener("online", connect);
document.addEventListener("selectionchange", draw);
main.addEventListener("scroll", draw, true);
document.addEventListener("keydown", (event) => {
  const menu = document.querySelector(".menu[open]");
  if (event.key !== "Escape" || !menu) return;
  menu.open = false;
  menu.firstElementChild.focus();
});
if (document.querySelector(".notice")) history.replaceState(null, "", location.pathname); // a reload confirms nothing
connect();
