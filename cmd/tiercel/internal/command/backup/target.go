package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"filippo.io/age"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/repository"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
	"tiercel/node/config"
)

const targetHelp = `TARGET is a directory, or s3://BUCKET/PREFIX. S3 uses AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
AWS_REGION, AWS_ENDPOINT_URL and AWS_CA_BUNDLE, or the credentials file, or the machine's role.`

// targetFlags are the flags of the commands that use a target.
type targetFlags struct {
	flag                                                        string // "to" or "from"
	location, endpoint, limit, identity, signingKey, at, prefix string
}

// addTo adds the flags of the target, its endpoint and its signing key, and the other named ones.
func (f *targetFlags) addTo(cmd *cli.Command, flag string, others ...string) *cli.Command {
	f.flag = flag
	flags := cmd.Flags()
	flags.StringVar(&f.location, flag, "", "`TARGET`: a directory, or s3://BUCKET/PREFIX")
	flags.StringVar(&f.endpoint, "s3-endpoint", "", "`URL` of the target's S3 service; also AWS_ENDPOINT_URL")
	flags.StringVar(&f.signingKey, "signing-key", "", "`FILE` with the secret that signs the backups of the target")
	if flags.Lookup("quiet") == nil {
		flags.BoolP("quiet", "q", false, "suppress progress")
	}
	for _, name := range others {
		switch name {
		case "limit":
			flags.StringVar(&f.limit, name, "", "highest `RATE` of the traffic with the target, such as 100MB/s")
		case "identity":
			flags.StringVar(&f.identity, name, "", "`FILE` with the private age key of an encrypted target")
		case "at":
			flags.StringVar(&f.at, name, "", "`ID` of a backup, as 'tiercel backup ls --from' shows it")
		case "prefix":
			flags.StringVar(&f.prefix, name, "", "only the directory or the file at this `PATH`")
		}
	}
	return cmd
}

// scope returns what --tenant and --prefix select. It ignores TIERCEL_TENANT, which would narrow a backup without
// anybody noticing.
func (f *targetFlags) scope(c *cli.Call) (s repository.Scope, err error) {
	s.Tenant, _ = c.Flags().GetString("tenant")
	if err := model.CheckTenant(s.Tenant); err != nil && c.Changed("tenant") {
		return s, cli.Usagef("--tenant: %s", cli.Reason(err))
	}
	s.Prefix, err = cleanPath(c, "prefix", f.prefix)
	return s, err
}

// cleanPath returns the value of a flag with a slash at its start and none at its end. The root is "".
func cleanPath(c *cli.Call, flag, value string) (string, error) {
	if value == "" && c.Changed(flag) {
		return "", cli.Usagef("--%s is empty; give a path such as /models", flag)
	}
	path := strings.TrimSuffix("/"+strings.Trim(value, "/"), "/")
	if err := model.CheckStoredPath(path); err != nil && path != "" {
		return "", cli.Usagef("--%s: %s", flag, cli.Reason(err))
	}
	return path, nil
}

// use calls work with the repository, and shows its progress.
func use[T any](
	c *cli.Call, f *targetFlags, action string, work func(*repository.Repository) (T, error),
) (none T, err error) {
	o := target.Options{Endpoint: f.endpoint, Getenv: c.Variable}
	if f.location == "" {
		return none, cli.Usagef("--%s TARGET is missing: a directory, or s3://BUCKET/PREFIX", f.flag)
	}
	if f.limit != "" {
		if o.BytesPerSecond, err = config.ParseRate(f.limit); err != nil {
			return none, cli.Usagef("--limit: %s", cli.Reason(err))
		}
	}
	var notes sync.Mutex
	r := &repository.Repository{Name: f.location, Note: func(format string, args ...any) {
		notes.Lock()
		defer notes.Unlock()
		c.NoteOverBar(format, args...)
	}}
	defer r.Close()
	if r.Target, err = target.Open(f.location, o); err != nil {
		return none, cli.Usage(err)
	}
	if f.identity != "" {
		text, err := os.ReadFile(f.identity)
		if r.Identities, _ = age.ParseIdentities(bytes.NewReader(text)); len(r.Identities) == 0 {
			// The value may be the key itself, so the message does not repeat it.
			cause := errors.Unwrap(err)
			if cause == nil {
				cause = errors.New("it has no private key")
			}
			return none, cli.Usagef("--identity must name a file from age-keygen: %v", cause)
		}
	}
	if c.Changed("signing-key") { // an empty value must not turn the check off
		text, err := os.ReadFile(f.signingKey)
		if r.SigningKey = bytes.TrimSpace(text); err != nil || len(r.SigningKey) < repository.MinSigningKeyBytes {
			cause := errors.Unwrap(err)
			if cause == nil {
				cause = errors.New("it is too short")
			}
			return none, cli.Usagef("--signing-key must name a file as from 'openssl rand -hex 32': %v", cause)
		}
	}
	if c.Variable("GOMEMLIMIT") == "" { // most of the heap is a few large buffers, so collections are cheap
		// The inner call sets the limit now, and the deferred one restores the previous limit.
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(400 << 20))
	}
	var stop func()
	r.Progress, stop = c.WatchLongProgress(action)
	defer stop()
	return work(r)
}

// open returns the backup of --at, or else the newest one for the scope. If needsTenant is true and the scope has none,
// it sets TIERCEL_TENANT, or else the default tenant. If the user has named no tenant at all and the backup has exactly
// one, it takes that one.
func (f *targetFlags) open(
	c *cli.Call, r *repository.Repository, scope *repository.Scope, needsTenant bool,
) (*repository.Backup, error) {
	guesses := needsTenant && scope.Tenant == "" && c.Variable("TIERCEL_TENANT") == ""
	if needsTenant {
		scope.Tenant = cmp.Or(scope.Tenant, c.Variable("TIERCEL_TENANT"), model.DefaultTenant)
	}
	b, err := r.Open(c.Context(), f.at, *scope)
	// The default tenant was only a guess. The backup may be that of another tenant, so look again without one.
	if guesses && model.CodeOf(err) == model.CodeNotFound {
		b, err = r.Open(c.Context(), f.at, repository.Scope{Prefix: scope.Prefix})
	}
	if err != nil {
		return nil, err
	}
	if guesses && len(b.Tenants()) == 1 {
		scope.Tenant = b.Tenants()[0]
	}
	if !c.Quiet && !c.JSON {
		r.Note("reading the backup %s of %s", b.Manifest.Id, b.Scope())
	}
	return b, nil
}

// shownBackup is a backup in the JSON output.
type shownBackup struct {
	ID              string `json:"id"`
	At              string `json:"at"`
	ClusterID       string `json:"cluster_id"`
	Scope           string `json:"scope"`
	Files           uint64 `json:"files"`
	Bytes           uint64 `json:"bytes"`
	UploadedBytes   uint64 `json:"uploaded_bytes"`
	UnreadableFiles uint64 `json:"unreadable_files"`
	Encrypted       bool   `json:"encrypted"`
	Damaged         bool   `json:"damaged"` // a pack is missing, or a verify has reported it
}

func show(m *messages.BackupManifest) shownBackup {
	scope := "all"
	contents := &messages.BackupContents{}
	// A backup of the whole cluster has no Scope.
	if len(m.Scope) > 0 {
		// The tenant and prefix of an encrypted backup cannot be read here, so the hash of its scope stands for them.
		scope = fmt.Sprintf("part %.4x", m.Scope)
		if !m.Encrypted && messages.FromBackup.Decode(m.Contents, contents) == nil {
			scope = repository.Scope{Tenant: contents.Tenant, Prefix: contents.Prefix}.String()
		}
	}
	// A manifest does not tell whether its packs are damaged. listTarget sets that.
	return shownBackup{
		m.Id, time.UnixMilli(m.AtUnixMs).UTC().Format(time.RFC3339), m.ClusterId, scope, m.Files, m.ContentBytes,
		m.UploadedBytes, m.UnreadableFiles, m.Encrypted, false,
	}
}

func (b shownBackup) state() string {
	switch {
	case b.Damaged:
		return "has damaged packs; see 'tiercel backup verify'"
	case b.UnreadableFiles > 0:
		return "lacks " + cli.Count(b.UnreadableFiles, "unreadable file")
	}
	return "complete"
}

// listTarget is 'backup ls --from'.
func listTarget(c *cli.Call, f *targetFlags) error {
	var damaged []string
	var rejection string
	var intact func(*messages.BackupManifest) bool
	all, err := use(c, f, "listing", func(r *repository.Repository) (all []*messages.BackupManifest, err error) {
		if all, damaged, err = r.Manifests(c.Context()); err == nil {
			intact, err = r.Intact(c.Context())
		}
		rejection = r.Rejection()
		return all, err
	})
	list := []shownBackup{}
	for _, m := range all {
		b := show(m)
		b.Damaged = !intact(m)
		list = append(list, b)
	}
	err = c.Show(map[string]any{"backups": list}, err, func() {
		if len(list)+len(damaged) == 0 {
			fmt.Fprintf(c, "%s has no backup; 'tiercel backup create --to %[1]s' makes one.\n", f.location)
			return
		}
		for row, b := range cli.Table(c, "ID\tTIME\tSCOPE\tFILES\tSIZE\tUPLOADED\tSTATE", list) {
			row(b.ID, b.At, b.Scope, b.Files, cli.Bytes(b.Bytes), cli.Bytes(b.UploadedBytes), b.state())
		}
	})
	if err == nil && len(damaged) > 0 {
		return model.Errorf(model.CodeCorrupt, "", "the manifest is %s: %s", rejection, cli.List(damaged, "and"))
	}
	return err
}
