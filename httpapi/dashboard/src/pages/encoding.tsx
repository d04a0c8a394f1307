import type { Schema } from "../api/types";
import { bytes, plural, words } from "../format";
import { Card, Noted, Table } from "../ui";

type Coded = { erasure?: string; per_host?: number };

export const schemeOf = ({ erasure, per_host }: Coded) => (per_host ? `${erasure} (${per_host} per host)` : erasure);

export const storedAs = (of: Coded, compressed?: boolean, encrypted?: boolean) =>
  [of.erasure ? `Erasure ${schemeOf(of)}` : "Replicas", compressed && "compressed", encrypted && "encrypted"]
    .filter(Boolean)
    .join(", ");

const survives = (losses: number) => (losses < 0 ? "Unreadable" : plural(losses, "lost host"));

export const encodingFacts = (e?: Schema<"FileEncoding">) =>
  e && {
    "Stored as": (
      <Noted note={e.erasure_wanted && `awaits conversion to ${e.erasure_wanted}`}>
        {storedAs(e, e.compressed, e.encrypted)}
      </Noted>
    ),
    "Survives now": survives(e.survives_losses),
    "On disk": bytes(e.disk_bytes),
  };

export function Schemes({ of: { schemes, unconverted_bytes } }: { of: Schema<"StatusEncoding"> }) {
  return (
    <Card
      title="How content is stored"
      about={unconverted_bytes > 0 && `${bytes(unconverted_bytes)} await conversion to the scheme of their rule.`}
    >
      <Table
        label="Content by scheme"
        rows={schemes}
        empty="There is no content yet."
        columns={[
          ["Scheme", (s) => storedAs(s)],
          ["Survives now", (s) => survives(s.survives_losses)],
          ["Content", (s) => bytes(s.content_bytes), "number"],
          ["On disk", (s) => bytes(s.disk_bytes), "number"],
        ]}
      />
    </Card>
  );
}

export function Keys({ of: account }: { of: NonNullable<Schema<"ClusterStatus">["encryption"]> }) {
  if (account.keys.length === 0 && account.customer_key_bytes === 0) return null;
  return (
    <Card
      title="Encryption"
      about={`Not encrypted: ${bytes(account.unencrypted_bytes)}. With customers' keys: ${bytes(account.customer_key_bytes)}.`}
    >
      <Table
        label="Content by key"
        rows={account.keys}
        empty="There is no keyring."
        columns={[
          ["Key", (k) => k.name],
          ["Version", (k) => k.version],
          ["State", (k) => words(k.state)],
          ["Content", (k) => bytes(k.content_bytes), "number"],
        ]}
      />
    </Card>
  );
}
