// A card with a line chart, or with the same figures as a table.

import { h, redraw } from "./dom.js";
import { clock, size } from "./format.js";
import { t, theme } from "./settings.js";
import uPlot from "./vendor/uplot-1.6.32/uPlot.esm.js";
import { iconButton } from "./widgets.js";

const BYTE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);
const style = (name) => getComputedStyle(document.documentElement).getPropertyValue(name);

// A sample between two gaps has no line, so it is drawn as a point.
const lonePoints = (values) =>
  [...values.keys()].filter((i) => values[i] !== null && (values[i - 1] ?? values[i + 1]) == null);

function plotOptions({ names, format, least = 1 }, onHover) {
  const axis = { stroke: () => style("--muted"), font: `11px ${style("--sans")}` };
  // Lines differ in more than their colour: the first is filled, and the third is dashed.
  const series = names.map((_, index) => ({
    stroke: () => style(`--line-${index}`),
    fill: index ? null : () => `${style("--line-0")}1a`,
    dash: index === 2 ? [4 * devicePixelRatio, 3 * devicePixelRatio] : [],
    width: 1.5,
    points: { show: false, size: 4, filter: (plot, line) => lonePoints(plot.data[line]) },
  }));
  return {
    ms: 1,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "charts" } },
    scales: { y: { range: (_, min, max) => [0, Math.max(least, max * 1.15)] } },
    series: [{}, ...series],
    axes: [
      { ...axis, ticks: { show: false }, grid: { show: false }, size: 28, space: 72,
        values: (_, times) => times.map((time) =>
          clock(time).slice(0, times[1] - times[0] < 60_000 ? 8 : 5)) },
      { ...axis, ticks: { show: false }, grid: { stroke: () => style("--border"), width: 1 },
        size: 62, space: 28, values: (_, values) => values.map(format),
        ...(format === size && { incrs: BYTE_STEPS }) },
    ],
    hooks: { setCursor: [(plot) => onHover(plot.cursor.idx)] },
  };
}

/** `spec` is {id, names, format, least}. Returns a view of the response of /stats. */
export function chart(spec, signal) {
  const { id, names, format } = spec;
  let plot, shown, shownTheme, data, hovered;
  let asTable = false;

  function created(element) {
    const options = plotOptions(spec, (index) => {
      if (index !== hovered) redraw();
      hovered = index;
    });
    const box = () => ({ width: element.clientWidth, height: element.clientHeight });
    plot?.destroy();
    plot = new uPlot({ ...options, ...box() }, data, element);
    const observer = new ResizeObserver(() => element.clientWidth && plot.setSize(box()));
    observer.observe(element);
    signal.addEventListener("abort", () => observer.disconnect());
  }
  signal.addEventListener("abort", () => plot?.destroy());

  function tableView(metrics) {
    const [times, ...columns] = data;
    const rows = times.map((time, row) => h("tr", { key: time },
      h("th", { scope: "row" }, clock(time)), columns.map((all) => h("td", format(all[row])))));
    return h("div.plot.figures", { key: "table", tabindex: 0, role: "group", "aria-label": t[id] },
      h("table", h("caption", metrics),
        h("thead", h("tr", h("th", t.time), names.map((name) => h("th", t[name])))),
        h("tbody", rows.reverse())));
  }

  return (stats) => {
    if (stats !== shown || theme !== shownTheme) {
      [shown, shownTheme] = [stats, theme];
      data = [stats.times, ...names.map((name) => stats.series[name] ?? [])];
      plot?.setData(data);
    }
    const index = hovered ?? stats.times.length - 1;
    const sources = new Set(names.flatMap((name) => stats.sources?.[name]?.split(", ") ?? []));
    const metrics = [...sources].join(", ");
    const limit = stats.limits?.[names[0]];
    return h("section.card.chart", { "aria-label": t[id] },
      h("div.chart-head", h("h3", t[id]),
        h("span.muted", hovered != null ? clock(stats.times[index])
          : limit && t.limit(format(limit))),
        iconButton(t.asTable(t[id]), "table", () => (asTable = !asTable),
          { "aria-pressed": asTable })),
      h("dl.legend", names.map((name, line) => h("div",
        h(`dt.line-${line}`, t[name]), h("dd", format(data[line + 1][index]))))),
      asTable ? tableView(metrics) : h("div.plot", { role: "img", "aria-label": t[id], created }),
      h("p.source", { title: metrics }, metrics));
  };
}
