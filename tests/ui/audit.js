// The body of a function that returns the faults of the current view. The rules are those of
// WCAG 2.2 AA: contrast (1.4.3), keyboard (2.1.1) and name, role, value (4.1.2).

const faults = [];
const describe = (element) => element.outerHTML.slice(0, 150);

// A canvas converts every syntax of a colour to bytes, and blends transparent layers.
const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });

function luminance(layers) {
  for (const [colour, opacity] of [["white", 1], ...layers]) {
    Object.assign(canvas, { fillStyle: colour, globalAlpha: opacity }).fillRect(0, 0, 1, 1);
  }
  const [red, green, blue] = [...canvas.getImageData(0, 0, 1, 1).data].map((byte) => byte / 255)
    .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

function checkContrast(element, pseudo) {
  const styles = [];
  for (let box = element; box; box = box.parentElement) styles.unshift(getComputedStyle(box));
  let opacity = 1;
  const behind = styles.map((style) => [style.backgroundColor, (opacity *= style.opacity)]);
  const text = [getComputedStyle(element, pseudo).color, opacity];
  const [a, b] = [behind, [...behind, text]].map((layers) => luminance(layers) + 0.05);
  const ratio = Math.max(a / b, b / a);
  if (ratio < 4.5) faults.push(`contrast ${ratio.toFixed(2)}: ${describe(element)}`);
}

for (const element of (document.querySelector("dialog:modal") ?? document).querySelectorAll("*")) {
  if (!element.checkVisibility({ opacityProperty: true })) continue;
  if (element.closest(":disabled, [aria-disabled=true]")) continue;
  const text = [...element.childNodes].map((node) => node.data ?? "").join("").trim();
  if (text || element.value) checkContrast(element);
  if (element.placeholder) checkContrast(element, "::placeholder");
  if (/\b(undefined|NaN)\b|\[object /.test(text)) faults.push(`bad text: ${describe(element)}`);
  if (element.onclick && !element.matches("button, a[href], input")) {
    faults.push(`not operable by keyboard: ${describe(element)}`);
  }
  if (element.tabIndex >= 0 && ["", "generic", "none"].includes(element.computedRole)) {
    faults.push(`no role: ${describe(element)}`);
  }
}
return faults;
