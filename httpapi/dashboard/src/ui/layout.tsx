import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";

export type Content = ComponentChildren;

interface Titled {
  title: string;
  about?: Content;
  actions?: Content;
  children?: Content;
}

export function Page({ title, about, actions, children }: Titled) {
  useEffect(() => void (document.title = `${title} · Tiercel`), [title]);
  return (
    <>
      <div class="heading">
        <div>
          <h1>{title}</h1>
          <div class="muted">{about}</div>
        </div>
        <div class="actions">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Card({ title, about, actions, children }: Titled) {
  return (
    <section class="card" aria-label={title}>
      <div class="heading">
        <div>
          <h2>{title}</h2>
          {about && <div class="muted small">{about}</div>}
        </div>
        <div class="actions">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Stat({ label, value, children }: { label: string; value: Content; children?: Content }) {
  return (
    <div class="card stat">
      <div class="muted">{label}</div>
      <strong>{value}</strong>
      <div class="muted small">{children}</div>
    </div>
  );
}

/** Shows names with their values, and leaves out those without one. */
export function Facts({ of }: { of: Record<string, Content> }) {
  const known = Object.entries(of).filter(([, value]) => value || value === 0);
  return (
    <dl class="facts">
      {known.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Noted({ note, children }: { note: Content; children: Content }) {
  return (
    <>
      {children}
      <div class="muted small">{note}</div>
    </>
  );
}

export const Empty = ({ children }: { children: Content }) => <p class="empty">{children}</p>;
