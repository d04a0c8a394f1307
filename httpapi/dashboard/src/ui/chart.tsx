import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { Card, Empty, Table, type Column } from ".";
import type { Schema } from "../api/types";
import { time } from "../format";
import { dark } from "../theme";

type Point = Schema<"History">["points"][number];

interface Props {
  title: string;
  history: Schema<"History">;
  series: Record<string, (point: Point) => number | null>;
  format(value: number | null): string;
  /** Puts the ticks at powers of two, which suits bytes and whole numbers. */
  binary?: boolean;
}

const height = 170;

/** Returns up to five evenly spaced ticks from zero. The last one is at least max, so no line rises above it. */
function ticksUpTo(max: number, binary = false): number[] {
  if (!(max > 0)) return [0, 1];
  const least = max / 4;
  const decade = 10 ** Math.floor(Math.log10(least));
  const step = binary
    ? 2 ** Math.max(0, Math.ceil(Math.log2(least)))
    : decade * ([1, 2, 5].find((factor) => factor * decade >= least) ?? 10);
  return Array.from({ length: Math.ceil(max / step) + 1 }, (_, i) => i * step);
}

/** A chart over time, and the same values as a table. */
export function Chart(props: Props) {
  const { title, history, series, format } = props;
  const [asTable, setAsTable] = useState(false);
  const columns = Object.entries(series).map(([name, of]): Column<Point> => [name, (p) => format(of(p)), "number"]);
  const known = history.points.some((point) => Object.values(series).some((of) => of(point) !== null));
  return (
    <Card
      title={title}
      actions={
        <button class="quiet" onClick={() => setAsTable(!asTable)}>
          {asTable ? "Chart" : "Table"}
        </button>
      }
    >
      <div class="chart">
        {!known ? (
          <Empty>Nothing was measured in this period.</Empty>
        ) : asTable ? (
          <Table
            label={`${title} over time`}
            rows={history.points.toReversed()}
            columns={[["Time", (p) => time(p.at)], ...columns]}
          />
        ) : (
          <Plot key={Object.keys(series).join()} {...props} />
        )}
      </div>
    </Card>
  );
}

/** Returns the times and the values of each series. A step without a point is a gap in the line. */
function columnsOf({ history, series }: Props): uPlot.AlignedData {
  const steps: { at: number; point?: Point }[] = [];
  for (const point of history.points) {
    const at = Date.parse(point.at) / 1000;
    const expected = (steps.at(-1)?.at ?? at) + history.step_seconds;
    if (expected < at) steps.push({ at: expected });
    steps.push({ at, point });
  }
  return [
    steps.map(({ at }) => at),
    ...Object.values(series).map((of) => steps.map(({ point }) => (point ? of(point) : null))),
  ];
}

function optionsOf({ series, format, binary, history }: Props, box: HTMLElement): uPlot.Options {
  const style = getComputedStyle(box);
  const colour = (name: string) => style.getPropertyValue(`--${name}`);
  const axis = { stroke: colour("muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const clock = (at: number) => time(at * 1000).slice(11, 16);
  let yTicks = [0, 1];
  const leastSeconds = Math.max(120, 10 * history.step_seconds);
  return {
    width: box.clientWidth,
    height,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const end = times[times.length - 1]!;
          return [Math.min(times[0]!, end - leastSeconds), end];
        },
      },
      y: { range: (_plot, _min, max) => [0, (yTicks = ticksUpTo(max, binary)).at(-1)!] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        grid: { show: false },
        incrs: [60, 120, 300, 900, 3600, 10_800, 21_600, 43_200],
        values: (_, ticks) => ticks.map(clock),
      },
      {
        ...axis,
        size: 72,
        grid: { stroke: colour("line"), width: 1 },
        splits: () => yTicks,
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...Object.keys(series).map((_, i) => {
        const stroke = colour(`series-${i}`);
        return {
          stroke,
          width: 1.75,
          dash: i % 2 ? [6, 3] : [],
          points: { size: 4, fill: stroke, show: true, filter: lonePoints },
        };
      }),
    ],
  };
}

/** Returns the points that no line would show. */
function lonePoints(plot: uPlot, series: number): number[] {
  const values = plot.data[series]!;
  return [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);
}

function Plot(props: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [hovered, setHovered] = useState<number | null>();
  const columns = columnsOf(props);
  useLayoutEffect(() => {
    const element = box.current!;
    const hooks = { setCursor: [({ cursor }: uPlot) => setHovered(cursor.idx)] };
    const made = (plot.current = new uPlot({ ...optionsOf(props, element), hooks }, columns, element));
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height }));
    sizes.observe(element);
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, [dark.value]);
  useLayoutEffect(() => plot.current?.setData(columns), [props.history]);
  const at = Math.min(hovered ?? Infinity, columns[0].length - 1);
  return (
    <>
      <div ref={box} role="img" aria-label={`${props.title} over time. The button "Table" shows the values.`} />
      <div class="legend small">
        <span class="muted">{time(columns[0][at]! * 1000).slice(11)}</span>
        {Object.keys(props.series).map((name, i) => (
          <span>
            <i style={{ borderTop: `2px ${i % 2 ? "dashed" : "solid"} var(--series-${i})` }} />
            {name} <b>{props.format(columns[i + 1]?.[at] ?? null)}</b>
          </span>
        ))}
      </div>
    </>
  );
}
