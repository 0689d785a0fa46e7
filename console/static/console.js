// Every page works without this script. It adds refresh, copy buttons and the key /.
"use strict";

const all = (selector, within = document) => [...within.querySelectorAll(selector)];

// A button with data-other has two texts.
function swapText(button) {
  [button.textContent, button.dataset.other] = [button.dataset.other, button.textContent];
}

for (const element of all("[data-script]")) element.hidden = false;

addEventListener("keydown", event => {
  const search = document.querySelector(".find input");
  const typing = event.target.matches("textarea, select, input:not([type=radio], [type=checkbox])");
  if (event.key === "/" && search && !typing && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    search.focus();
  }
});

// Ticking a message chooses "Selected", and another choice takes the ticks away.
addEventListener("change", ({ target }) => {
  if (target.name === "selected") target.form.elements.count.value = "selected";
  if (target.name === "count" && target.value !== "selected") {
    for (const box of all("[name=selected]")) box.checked = false;
  }
});

for (const button of all("[data-copy]")) {
  button.addEventListener("click", async () => {
    const text = button.previousElementSibling;
    getSelection().selectAllChildren(text); // without HTTPS there is no clipboard
    if (!navigator.clipboard) return;
    await navigator.clipboard.writeText(text.textContent);
    swapText(button);
    setTimeout(swapText, 1500, button);
  });
}

// replace puts the new content into a region. The focus and the scrolling stay where they are.
function replace(region, next) {
  const selection = getSelection();
  const selected = !selection.isCollapsed && selection.containsNode(region, true);
  if (!next || selected || region.querySelector("form") || region.innerHTML === next.innerHTML) return;
  const focused = region.contains(document.activeElement) && document.activeElement.getAttribute("href");
  const scrolled = all(".scroll", region).map(element => element.scrollLeft);
  region.replaceChildren(...next.childNodes);
  all(".scroll", region).forEach((element, i) => { element.scrollLeft = scrolled[i] ?? 0; });
  if (focused) all("a", region).find(a => a.getAttribute("href") === focused)?.focus({ preventScroll: true });
}

async function refresh() {
  const stale = document.getElementById("stale");
  try {
    // The link of this notice leads to this page, also if it is the answer to a form.
    const response = await fetch(stale.querySelector("a").href, { signal: AbortSignal.timeout(40000) });
    if (!response.ok) throw new Error(response.statusText);
    const next = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!next.getElementById("stale")) throw new Error("a proxy has answered with another page");
    for (const region of all("[data-live]")) replace(region, next.getElementById(region.id));
    const version = page => page.querySelector("[name=version]")?.value;
    for (const notice of all("#changed")) notice.hidden = version(next) === version(document);
    const agreeing = next.getElementById("main").dataset.agrees.split(" ");
    for (const banner of all("#done")) banner.hidden ||= !agreeing.includes(banner.dataset.action);
    stale.hidden = true;
  } catch {
    stale.hidden = false;
  }
}

const control = document.querySelector("[data-refresh]");
if (control) {
  let running = true;
  const later = () => setTimeout(async () => {
    if (running && !document.hidden) await refresh();
    later();
  }, 1000 * control.dataset.refresh);
  later();
  control.addEventListener("click", () => {
    running = !running;
    swapText(control);
  });
}
