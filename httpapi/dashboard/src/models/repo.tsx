import { useGet, usePoll } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { Download } from "../files/download";
import { labelOf, RefActions, Refs, summaryOf } from "../files/releases";
import { bytes, plural, time, visible } from "../format";
import { go, href, param } from "../route";
import {
  Badge,
  Card,
  Code,
  Empty,
  Facts,
  Field,
  Icon,
  Loaded,
  Noted,
  Notices,
  Page,
  submitted,
  Table,
  useCursor,
} from "../ui";
import { ModelCard } from "./card";
import { ContainerImage } from "./container";
import { OpenFile, Rows } from "./content";
import { directoryOf, getInfo, pageOf, parametersOf, tagged, taskOf, typesOf, type RepoRef } from "./hub";
import { Environment, loadCode } from "./snippets";

type Release = Schema<"Release">;
type Props = { of: RepoRef; release: Release };

/** An upstream commit is the name of its release. */
const commitOf = ({ name, id }: Release) => (/^[0-9a-f]{40}$/.test(name) ? name : id);

function find(releases: Release[], revision: string) {
  if (["", "main", "latest"].includes(revision)) return releases.find(({ current }) => current) ?? releases[0];
  const named = releases.find(({ id, name, tags = [], branches = [] }) =>
    [id, name, ...tags, ...branches].includes(revision),
  );
  const begun = releases.filter((release) => commitOf(release).startsWith(revision));
  return named ?? (begun.length === 1 && revision.length >= 7 ? begun[0] : undefined);
}

export function Repo(ref: RepoRef) {
  const { tenant, kind, repo } = ref;
  const directory = directoryOf(ref);
  const file = param("file");
  return (
    <Page
      title={visible(repo)}
      about={<a href={pageOf({ tenant, kind })}>All {kind}</a>}
      actions={<a href={href("files", { tenant, prefix: directory })}>Open in Files</a>}
    >
      <Loaded of={useGet("/releases", { tenant, query: { directory } }, 10_000)}>
        {({ releases }) => {
          if (!releases.length) return <NoReleases {...ref} />;
          const release = find(releases, param("revision"));
          const history = <History of={ref} releases={releases} shown={release} />;
          if (!release)
            return (
              <>
                <Empty>There is no release {visible(param("revision"))}. It may have been deleted.</Empty>
                {history}
              </>
            );
          return (
            <div class="stack" key={release.id}>
              {!file && <Summary of={ref} release={release} releases={releases} />}
              {!file && kind === "datasets" && <Rows of={ref} release={release.id} />}
              <div class="repo">
                <div class="stack">
                  {history}
                  <ReleaseFiles of={ref} release={release} />
                </div>
                {file ? (
                  <OpenFile of={ref} release={release.id} file={file} />
                ) : (
                  <ModelCard of={ref} release={release.id} />
                )}
              </div>
            </div>
          );
        }}
      </Loaded>
    </Page>
  );
}

/** The URL that a push prints names no tenant, so an admin of the cluster may have to choose one. */
function NoReleases(ref: RepoRef) {
  const choose = submitted((values) => go("models", { ...ref, tenant: values("tenant"), revision: param("revision") }));
  return (
    <>
      <Empty>
        The tenant {visible(ref.tenant)} has no release of {visible(directoryOf(ref))} that you can read.
      </Empty>
      {may.manage && (
        <form class="card toolbar" onSubmit={choose}>
          <Field name="tenant" label="Tenant" value={ref.tenant} />
          <button>Show</button>
        </form>
      )}
    </>
  );
}

function Summary({ of, release, releases }: Props & { releases: Release[] }) {
  const { tenant, kind } = of;
  return (
    <Card
      title={`Release ${labelOf(release)}`}
      about={`${time(release.created_at)} · ${plural(release.files, "file")} · ${bytes(release.size_bytes)}`}
      actions={
        <>
          <Badge state={release.current ? "current" : "not_current"} />
          <RefActions tenant={of.tenant} release={release} releases={releases} />
        </>
      }
    >
      <Loaded of={usePoll(release.id, () => getInfo(of, release.id), 30_000)}>
        {(info) => (
          <>
            <Notices
              of={
                info.metadataProblems?.map(visible) ??
                (info.metadataIncomplete ? ["some metadata is still being read"] : [])
              }
            />
            <Facts
              of={{
                Parameters: parametersOf(info),
                "Data type": typesOf(info),
                Task: visible(taskOf(info)),
                "Base model": visible(tagged(info, "base_model")),
                Licence: visible(tagged(info, "license")),
              }}
            />
            <div class="actions">
              {info.tags
                .filter((tag) => !/^(base_model|license):/.test(tag))
                .slice(0, 20)
                .map((filter) => (
                  <a class="tag" href={pageOf({ tenant, kind }, { filter })}>
                    {visible(filter)}
                  </a>
                ))}
            </div>
            <Environment />
            <Code label="Code that loads this release" text={loadCode(of, info)} />
            <ContainerImage tenant={tenant} release={release} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function History({ of, releases, shown }: { of: RepoRef; releases: Release[]; shown?: Release }) {
  const describe = (release: Release) => (
    <Noted note={summaryOf(release)}>
      <span class="actions">
        <a href={pageOf(of, { revision: release.id, file: param("file") })} aria-current={release === shown}>
          {labelOf(release)}
        </a>
        <Refs release={release} />
      </span>
    </Noted>
  );
  return (
    <Card title="Releases">
      <div class="short">
        <Table
          label="List of releases"
          rows={releases}
          rowKey={({ name }) => name}
          columns={[
            ["Name", describe, "prose"],
            ["Published", ({ created_at, author = "" }) => <Noted note={visible(author)}>{time(created_at)}</Noted>],
          ]}
        />
      </div>
    </Card>
  );
}

function ReleaseFiles({ of, release: { id, directory } }: Props) {
  const { query, pager } = useCursor();
  const { tenant } = of;
  const folder = param("folder") || param("file").replace(/\/?[^/]*$/, "");
  const prefix = directory + (folder && `${folder}/`);
  const link = (to: string) => pageOf(of, { revision: id, folder: to });
  const name = ({ path }: { path: string }) =>
    path.endsWith("/") ? (
      <a class="entry" href={link(path.slice(directory.length, -1))}>
        <Icon name="files" />
        {visible(path.slice(prefix.length))}
      </a>
    ) : (
      <a
        class="entry"
        href={pageOf(of, { revision: id, file: path.slice(directory.length) })}
        aria-current={path === directory + param("file")}
      >
        <Icon name="file" />
        {visible(path.slice(prefix.length))}
      </a>
    );
  return (
    <Card
      title="Files"
      about={visible(folder)}
      actions={folder && <a href={link(folder.replace(/\/?[^/]*$/, ""))}>Up</a>}
    >
      <Loaded of={useGet("/files", { tenant, query: { ...query, prefix, delimiter: "/", release: id } }, 600_000)}>
        {({ files, prefixes, next_cursor }) => (
          <div class="short">
            <Table<{ path: string; size_bytes?: number }>
              label="List of files"
              empty="No files here."
              rows={[...prefixes.map((path) => ({ path })), ...files]}
              columns={[
                ["Name", name, "prose"],
                ["Size", ({ size_bytes }) => bytes(size_bytes), "number"],
                [
                  "Actions",
                  ({ path }) => !path.endsWith("/") && <Download tenant={tenant} path={path} release={id} />,
                  "buttons",
                ],
              ]}
            />
            {pager(next_cursor)}
          </div>
        )}
      </Loaded>
    </Card>
  );
}
