// The server draws every page. This file keeps the first one current, and turns the picture of a failover into a PNG.
const $ = (selector) => document.querySelector(selector);

// morph changes only what differs, so that focus, selection, scrolling and a screen reader's place survive an update.
function morph(old, next) {
  const children = [...next.childNodes];
  children.forEach((to, i) => {
    // The findings reorder the sections. Each keeps its element, so that what the reader has opened stays open.
    const rest = [...old.childNodes].slice(i);
    const from = rest.find((node) => (node.id ?? "") === (to.id ?? ""));
    if (!from) return old.insertBefore(to, rest[0]);
    if (from !== rest[0]) rest[0].before(from);
    if (from.isEqualNode(to)) return;
    if (from.nodeName !== to.nodeName || !to.attributes) return from.replaceWith(to);
    if (from.chosen) to.open = from.open;
    for (const { name } of [...from.attributes]) if (!to.hasAttribute(name)) from.removeAttribute(name);
    for (const { name, value } of to.attributes) from.setAttribute(name, value);
    morph(from, to);
  });
  while (old.childNodes.length > children.length) old.lastChild.remove();
}

function follow(main) {
  let stream, timer, paused = false;
  const stale = (is) => { $("#stale").hidden = !is; main.classList.toggle("stale", is); };
  // A frozen process and a cut network end no stream: silence has to count as failure.
  const expect = () => { clearTimeout(timer); timer = setTimeout(() => { stale(true); connect(); }, 8000); };
  function connect() {
    stream?.close();
    clearTimeout(timer);
    if (paused || document.hidden) return;
    expect();
    stream = new EventSource("events");
    stream.onerror = () => stale(true);
    stream.onmessage = ({ data }) => {
      morph(main, Object.assign(document.createElement("template"), { innerHTML: data }).content);
      document.title = $("h1").textContent + document.title.slice(document.title.lastIndexOf(" · "));
      stale(false);
      expect();
    };
  }
  main.addEventListener("click", ({ target }) => { if (target.matches("summary")) target.parentNode.chosen = true; });
  document.addEventListener("visibilitychange", connect);
  $("#pause").hidden = false;
  $("#pause").onclick = () => {
    paused = !paused;
    $("#pause").textContent = paused ? "Resume auto-refresh" : "Pause auto-refresh";
    connect();
  };
  connect();
}

async function savePNG() {
  const image = Object.assign(new Image(), { src: $("#svg").href });
  await image.decode();
  const canvas = Object.assign(document.createElement("canvas"), { width: image.width * 2, height: image.height * 2 });
  canvas.getContext("2d").drawImage(image, 0, 0, canvas.width, canvas.height);
  Object.assign(document.createElement("a"), { href: canvas.toDataURL(), download: $("#svg").download.replace(/svg$/, "png") }).click();
}

if ($("[data-live]")) follow($("main"));
if ($("#png")) Object.assign($("#png"), { hidden: false, onclick: savePNG });
