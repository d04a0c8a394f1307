import { signal } from "@preact/signals";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { refresh } from "../api/poll";
import { messageOf } from "../format";
import { submitted, type Values } from "./form";
import type { Content } from "./layout";
import { Notice } from "./state";

export interface Question {
  title: string;
  text?: Content;
  body?: Content;
  /** The label of the button that calls run. */
  confirmLabel: string;
  danger?: boolean;
  /** Returns what was done, or the next question. The signal says that the dialog was closed. */
  run(values: Values, closed: AbortSignal): Promise<string | Question>;
}

const question = signal<Question>();
const outcome = signal<{ text: string; failed: boolean }>();
let fading = 0;

/** Opens a dialog. Nothing happens until the user confirms. */
export const ask = (next?: Question) => void (question.value = next);

/** Shows the outcome of an action. A failure stays until it is dismissed. */
export function tell(text: string, failed = false) {
  outcome.value = { text, failed };
  clearTimeout(fading);
  if (!failed) fading = setTimeout(() => (outcome.value = undefined), 3000 + 80 * text.length);
}

function finish(result: string | Question) {
  if (typeof result === "string") tell(result);
  else ask(result);
}

interface ActionProps {
  run(): Question | Promise<string | Question>;
  kind?: "primary" | "danger";
  children: Content;
}

/** A button that either runs a harmless action immediately or opens a dialog. */
export function Action({ run, kind, children }: ActionProps) {
  const [busy, setBusy] = useState(false);
  async function click() {
    if (busy) return;
    setBusy(true);
    outcome.value = undefined;
    try {
      const result = await run();
      finish(result);
      if (typeof result === "string") refresh();
    } catch (error) {
      tell(messageOf(error), true);
    }
    setBusy(false);
  }
  return (
    <button type="button" class={kind} aria-busy={busy} onClick={click}>
      {children}
    </button>
  );
}

function Dialog({ title, text, body, confirmLabel, danger, run }: Question) {
  const element = useRef<HTMLDialogElement>(null);
  const [closing] = useState(() => new AbortController());
  const [{ busy, problem }, setState] = useState<{ busy?: boolean; problem?: string }>({});
  useLayoutEffect(() => {
    const dialog = element.current!;
    dialog.showModal();
    return () => {
      closing.abort();
      dialog.close();
    };
  }, []);
  async function confirm(values: Values) {
    if (busy) return;
    setState({ busy: true });
    try {
      const result = await run(values, closing.signal);
      if (!closing.signal.aborted) ask();
      if (!closing.signal.aborted || typeof result === "string") finish(result);
    } catch (error) {
      if (closing.signal.aborted) tell(messageOf(error), true);
      else setState({ problem: messageOf(error) });
    }
    refresh();
  }
  return (
    <dialog ref={element} aria-label={title} onCancel={() => ask()}>
      <form class="stack" onSubmit={submitted(confirm)}>
        <h2>{title}</h2>
        {text && <p>{text}</p>}
        {body}
        {problem && <Notice tone="critical">{problem}</Notice>}
        <div class="actions pager">
          <button type="button" onClick={() => ask()}>
            Close
          </button>
          <button class={danger ? "primary danger" : "primary"} aria-busy={busy}>
            {busy ? "Working…" : confirmLabel}
          </button>
        </div>
      </form>
    </dialog>
  );
}

export function Overlays() {
  useLayoutEffect(
    () => () => {
      question.value = outcome.value = undefined;
    },
    [],
  );
  return (
    <>
      {question.value && <Dialog key={question.value} {...question.value} />}
      <div class="toast" role="status">
        {outcome.value && (
          <div class={outcome.value.failed ? "notice critical" : "notice good"}>
            {outcome.value.text}
            <button onClick={() => (outcome.value = undefined)}>Dismiss</button>
          </div>
        )}
      </div>
    </>
  );
}
