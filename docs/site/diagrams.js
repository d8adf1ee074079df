// Draws the page's mermaid blocks in the colours of the current theme. mermaid.js is large, so only pages with a
// diagram load it.

(() => {
  const diagrams = [...document.querySelectorAll("code.language-mermaid")].map((code) => {
    const element = document.createElement("div");
    element.className = "diagram";
    code.closest("pre").replaceWith(element);
    return { element, source: code.textContent };
  });
  if (diagrams.length === 0) return;

  const root = document.documentElement;
  let drawnTheme;
  let count = 0;

  async function draw() {
    const theme = root.matches(".navy, .coal, .ayu") ? "dark" : "neutral";
    if (theme === drawnTheme) return;
    const isFirst = drawnTheme === undefined;
    drawnTheme = theme;
    mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true, theme });
    for (const { element, source } of diagrams) {
      try {
        element.innerHTML = (await mermaid.render(`diagram-${count++}`, source)).svg;
      } catch (error) {
        element.classList.add("diagram-error");
        element.textContent = `${error.message}\n\n${source}`;
      }
    }
    // The diagrams have pushed down the heading that the URL names.
    if (isFirst) document.querySelector(":target")?.scrollIntoView();
    root.dataset.diagrams = "drawn";
  }

  const script = document.createElement("script");
  script.src = `${path_to_root}mermaid/mermaid.tiny.js`;
  script.onload = () => {
    draw();
    new MutationObserver(draw).observe(root, { attributeFilter: ["class"] });
  };
  document.head.append(script);
})();
