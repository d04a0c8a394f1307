// The settings and their descriptions come from the node's OpenAPI document, so a new one needs no change here.
import { call, fetchJson, root } from "../api/client";
import { useGet, usePoll } from "../api/poll";
import { may } from "../api/session";
import { exactBytes, parseBytes, parseNumber, words } from "../format";
import { Action, Card, Field, Loaded, Noted, Notices, optionsOf, Page, Table, type Question } from "../ui";

interface Described {
  type: string;
  description?: string;
  readOnly?: boolean;
  properties?: Record<string, Described>;
}
interface Setting extends Described {
  key: string;
  text: string;
}
type Tree = Record<string, unknown>;

function settingsOf(schema: Described, values: Tree, prefix = ""): Setting[] {
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const [key, value] = [prefix + name, values[name]];
    if (field.readOnly || key === "version" || value === undefined) return [];
    if (field.properties) return settingsOf(field, value as Tree, `${key}.`);
    return { ...field, key, text: key.includes("bytes") ? exactBytes(Number(value)) : String(value) };
  });
}

function parse({ key, type }: Setting, text: string) {
  if (type === "boolean") return text === "true";
  if (type === "string") return text;
  return (key.includes("bytes") ? parseBytes(text) : parseNumber(text)) ?? null; // the node refuses null
}

const sectionOf = ({ key }: Setting) => (key.includes(".") ? words(key.split(".")[0]!) : "General");

/** A section is changed as a whole, because its settings may depend on each other. */
const edit = (section: string, settings: Setting[], version?: number): Question => ({
  title: `Settings: ${section}`,
  text: "Changes take effect on all nodes immediately.",
  body: settings.map(({ key, text, type, description }) => (
    <Field
      name={key}
      required={type !== "string"}
      label={key}
      value={text}
      hint={description}
      options={type === "boolean" ? optionsOf(["true", "false"], String) : undefined}
    />
  )),
  confirmLabel: "Save",
  async run(values) {
    const body: Tree = {};
    for (const setting of settings.filter(({ key, text }) => values(key) !== text)) {
      const names = setting.key.split(".");
      const parent = names.slice(0, -1).reduce((tree, name) => (tree[name] ??= {}) as Tree, body);
      parent[names.at(-1)!] = parse(setting, values(setting.key));
    }
    if (!Object.keys(body).length) return "Nothing was changed.";
    await call("put", "/cluster/config", { body, headers: { "If-Match": String(version) } });
    return "The settings are saved.";
  },
});

const loadDocument = () => fetchJson<{ components: { schemas: { Config: Described } } }>(`${root}/openapi.json`);

export function Settings() {
  const described = usePoll("document", loadDocument, 3_600_000);
  const polled = useGet("/cluster/config");
  const schema = described.value?.components.schemas.Config;
  return (
    <Page title="Settings" about="The configuration that all nodes share">
      <Loaded of={schema ? polled : { error: described.error }}>
        {(config) => (
          <>
            <Notices
              of={config.without_effect?.map(
                ({ key, level }) => `The setting ${key} has no effect below the licence level ${level}`,
              )}
            />
            <div class="columns">
              {[...Map.groupBy(settingsOf(schema!, config), sectionOf)].map(([section, settings]) => (
                <Card
                  key={section}
                  title={section}
                  actions={may.manage && <Action run={() => edit(section, settings, config.version)}>Change</Action>}
                >
                  <Table
                    label={`Settings: ${section}`}
                    rows={settings}
                    columns={[
                      [
                        "Setting",
                        (s) => (
                          <Noted note={s.description}>
                            <span class="id">{s.key}</span>
                          </Noted>
                        ),
                        "prose",
                      ],
                      ["Value", (s) => <b>{s.text}</b>, "number"],
                    ]}
                  />
                </Card>
              ))}
            </div>
          </>
        )}
      </Loaded>
    </Page>
  );
}
