import { useState } from "preact/hooks";
import { count } from "../format";
import { Empty, type Content } from "./layout";

export const pageSize = 50;

/** A column is its title, the content of a row's cell, and how it is set. false leaves it out. */
export type Column<T> = [title: string, cell: (row: T) => Content, kind?: "number" | "prose" | "buttons"] | false;

interface Props<T> {
  label: string;
  rows: T[];
  columns: Column<T>[];
  empty?: string;
  /** Keeps the focus on a row's controls when the rows change. */
  rowKey?: (row: T) => string | number;
  /** Rows of one group are adjacent, and get a common title. */
  group?: (row: T) => string;
  /** Replaces the title of a group. It gets the first row of the group on this page. */
  groupHeader?: (row: T) => Content;
}

/** Shows one page of the rows at a time. */
export function Table<T>({ label, rows, columns, empty = "None.", rowKey, group, groupHeader }: Props<T>) {
  const [wanted, setPage] = useState(0);
  if (!rows.length) return <Empty>{empty}</Empty>;
  const last = Math.ceil(rows.length / pageSize) - 1;
  const page = Math.min(wanted, last);
  const first = page * pageSize;
  const shown = rows.slice(first, first + pageSize);
  const used = columns.filter((column) => column !== false);
  const titles = shown.map((row) => group?.(row));
  return (
    <>
      <div class="table" tabIndex={0} role="group" aria-label={label}>
        <table>
          <thead>
            <tr>
              {used.map(([title, , kind]) => (
                <th scope="col" class={kind}>
                  <span>{title}</span>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.flatMap((row, i) => [
              titles[i] !== titles[i - 1] && (
                <tr key={titles[i]} class="group">
                  <td colSpan={used.length}>{groupHeader?.(row) ?? titles[i]}</td>
                </tr>
              ),
              <tr key={rowKey?.(row) ?? i}>
                {used.map(([, cell, kind]) => (
                  <td class={kind}>{cell(row)}</td>
                ))}
              </tr>,
            ])}
          </tbody>
        </table>
      </div>
      <Pager
        page={page}
        more={page < last}
        turn={setPage}
        text={`${count(first + 1)}–${count(first + shown.length)} of ${count(rows.length)}`}
      />
    </>
  );
}

function Pager({ page, more, text, turn }: { page: number; more: boolean; text: string; turn(to: number): void }) {
  if (!page && !more) return null;
  return (
    <div class="actions pager">
      <span class="muted small">{text}</span>
      <button type="button" disabled={!page} onClick={() => turn(page - 1)}>
        Previous
      </button>
      <button type="button" disabled={!more} onClick={() => turn(page + 1)}>
        Next
      </button>
    </div>
  );
}

/** Pages through a list that the node hands out by cursors. Only one page is in memory. */
export function useCursor() {
  const [trail, setTrail] = useState<string[]>([]);
  return {
    query: { cursor: trail.at(-1), limit: pageSize },
    pager: (next: string) => (
      <Pager
        page={trail.length}
        more={next !== ""}
        text={`Page ${trail.length + 1}`}
        turn={(page) => setTrail([...trail, next].slice(0, page))}
      />
    ),
  };
}
