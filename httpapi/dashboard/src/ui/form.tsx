import type { TargetedSubmitEvent } from "preact";
import { useId, useState } from "preact/hooks";
import { tierName } from "../format";
import type { Content } from "./layout";

/** Returns the text of a form's field, or "" if it has none. */
export type Values = (name: string) => string;

export function submitted(handle: (values: Values) => unknown) {
  return (event: TargetedSubmitEvent<HTMLFormElement>) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    handle((name) => String(form.get(name) ?? ""));
  };
}

interface Props {
  name: string;
  label: string;
  /** The first value. */
  value?: string | number;
  hint?: Content;
  placeholder?: string;
  required?: boolean;
  secret?: boolean;
  rows?: number;
  options?: [value: string, label: string][];
  changed?(value: string): void;
}

export function Field({ name, label, value, hint, placeholder, required, secret, rows, options, changed }: Props) {
  const id = useId();
  const [text, setText] = useState(String(value ?? options?.[0]?.[0] ?? ""));
  function onInput({ currentTarget }: { currentTarget: { value: string } }) {
    setText(currentTarget.value);
    changed?.(currentTarget.value);
  }
  const common = { id, name, required, onInput, value: text, "aria-describedby": hint ? `${id}-hint` : undefined };
  const typed = { ...common, placeholder, spellcheck: false, autocomplete: "off" };
  return (
    <div class={`field field-${name}`}>
      <label for={id}>{label}</label>
      {options ? (
        <select {...common}>
          {options.map(([key, title]) => (
            <option value={key}>{title}</option>
          ))}
        </select>
      ) : rows ? (
        <textarea {...typed} rows={rows} />
      ) : secret ? (
        <input {...typed} type="password" />
      ) : (
        <input {...typed} type="text" />
      )}
      {hint && (
        <div id={`${id}-hint`} class="muted small">
          {hint}
        </div>
      )}
    </div>
  );
}

export function Check({ name, checked, children }: { name: string; checked?: boolean; children: Content }) {
  return (
    <label class="check">
      <input type="checkbox" name={name} defaultChecked={checked} />
      {children}
    </label>
  );
}

export const optionsOf = (values: string[], label: (value: string) => string) =>
  values.map((value): [string, string] => [value, label(value)]);

export const tierOptions = optionsOf(["1", "2", "3"], (tier) => tierName(Number(tier)));
