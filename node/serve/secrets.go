package serve

import (
	"context"
	"errors"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"tiercel/actors/task"
	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/internal/env"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/authority"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/keyring"
	"tiercel/internal/trust/licensing"
	"tiercel/internal/trust/tokens"
	"tiercel/node/config"
	"tiercel/node/localnode"
	"tiercel/node/peer"
	"tiercel/node/watch"
)

// reloadInterval is how often the files of tokens and certificates are checked for changes.
const reloadInterval = 2 * time.Second

// tokenFileLease is how long the credentials of the token file work after the node has last seen them in that file.
const tokenFileLease = time.Minute

// secrets holds the node's tokens, certificates, link secrets, keyring and audit log.
type secrets struct {
	tokens  *tokens.Live    // empty without a token file and a root key
	certs   *certs.Live     // nil: plain TCP
	managed *authority.Node // nil: certs come from files
	local   *localnode.Node // nil: there is no local token
	audit   *audit.Log
	peers   *peer.Dialer
	keys    *keyring.Live
	reloads []task.Task // one for each watched file

	tokenWatch *watch.Watch // nil without a token file
}

// openSecrets reads the files; the error lists everything that is wrong with all of them.
func (s *serving) openSecrets() error {
	sec := &s.secrets
	var problems []error
	var err error
	if path := s.cfg.AuthTokens; path != "" {
		sec.tokenWatch = watch.Files(path)
		s.watch(sec.tokenWatch, "tokens", path, func() (string, error) {
			changes, err := sec.tokens.Reload()
			return changes.String(), err
		})
	}
	sec.tokens, err = tokens.Open(s.cfg.AuthTokens, s.cfg.RootKeys()...)
	problems = append(problems, err)
	if s.cfg.TLSCert != "" {
		f := certFiles(s.cfg)
		files := watch.Files(f.Paths()...)
		sec.certs, err = certs.Open(f, s.env.Now)
		problems = append(problems, err)
		s.watch(files, "certificates", f.Cert, func() (string, error) { return "", sec.certs.Reload() })
		sec.reloads[len(sec.reloads)-1].Vital = f.CA != ""
	}
	if path := s.cfg.LinkSecrets; path != "" {
		s.watch(watch.Files(path), "link secrets", path, func() (string, error) { return "", sec.peers.Reload() })
	}
	sec.peers, err = peer.Open(s.env, s.cfg.LinkSecrets)
	problems = append(problems, err, s.openKeyring())
	if err := errors.Join(problems...); err != nil {
		return model.Errorf(model.CodeInvalidArgument, "read tokens and certificates", "%w", err)
	}
	return nil
}

// tokenFileStale reports whether the token file may have a revocation that this node has not read.
func (s *serving) tokenFileStale() bool {
	return s.secrets.tokenWatch != nil && s.secrets.tokenWatch.Stale(s.env.Now(), tokenFileLease)
}

// CheckFiles reads every file that the settings name, and lists what is wrong with all of
// them. Nothing is kept open.
func CheckFiles(cfg config.Server) error {
	e := env.Live{}
	_, err := licensing.Read(cfg.License)
	var coded *model.Error
	if errors.As(err, &coded) {
		err = errors.New(coded.Message)
	}
	problems := []error{err}
	if cfg.AuthTokens != "" {
		_, err = tokens.Open(cfg.AuthTokens, cfg.RootKeys()...)
		problems = append(problems, err)
	}
	problems = append(problems, tokens.CheckHistory(cfg.DataDir))
	if cfg.TLSCert != "" && cfg.TLSKey != "" { // package config reports if only one is set
		_, err = certs.Open(certFiles(cfg), e.Now)
		problems = append(problems, err)
	}
	if cfg.InitialCA != "" {
		_, err = certs.ReadAuthority(cfg.InitialCA)
		problems = append(problems, err)
	}
	_, err = keyringSource(cfg).Read(context.Background(), e)
	problems = append(problems, err)
	_, err = peer.Open(e, cfg.LinkSecrets)
	return errors.Join(append(problems, err)...)
}

func certFiles(cfg config.Server) certs.Files {
	host, _, _ := net.SplitHostPort(cfg.Advertise) // package config reports a malformed one
	if bound, err := net.ResolveTCPAddr("tcp", cfg.RPC); host == "" && err == nil && bound.IP != nil &&
		!bound.IP.IsUnspecified() {
		host = bound.IP.String()
	}
	return certs.Files{
		Cert: cfg.TLSCert, Key: cfg.TLSKey, CA: cfg.TLSCA, Clients: cfg.TLSClients == "require", Advertised: host,
	}
}

// watch calls reload when the files change, and on SIGHUP. A node without watched files still exits on SIGHUP. reload
// may return a description of the changes.
func (s *serving) watch(files *watch.Watch, what, path string, reload func() (changes string, err error)) {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	context.AfterFunc(s.base, func() { signal.Stop(hangup) })
	s.secrets.reloads = append(s.secrets.reloads, task.Task{
		Name: "reload-" + strings.ReplaceAll(what, " ", "-"),
		Run: func(ctx context.Context, e env.Env) error {
			files.Run(ctx, e, reloadInterval, hangup, func(retry bool) error {
				changes, err := reload()
				if err == nil || !retry {
					s.readAgain(what, path, changes, err)
				}
				return err
			})
			return nil
		},
	})
}

// readAgain logs and audits the result of a reload.
func (s *serving) readAgain(what, path, changes string, err error) {
	a := httpapi.Action{
		At: s.env.Now().UTC(), Name: "node", Route: "reload " + what, Subject: path, Outcome: httpapi.Done,
		Detail: changes,
	}
	if err != nil {
		s.log.Error("a file was changed and cannot be used; what was read before is in force "+
			"(a token file only for one minute)", "path", path, "error", err)
		a.Outcome, a.Detail = string(model.CodeInvalidArgument), err.Error()
	} else {
		s.log.Info("a file was read again", "what", what, "path", path, "changes", changes)
	}
	s.secrets.audit.Write(a)
}

// guard adds tokens, TLS and auditing to the HTTP configuration.
func (s *serving) guard(cfg httpapi.Config) httpapi.Config {
	cfg.Access, cfg.TokensReady = clusterAccess{Directory: s.identity, Sealer: s.sealer}, s.tokensReady
	if s.cfg.Authenticates() {
		cfg.Tokens, cfg.Issuers = s.identity, s.issuers
	}
	if s.mayOpen != nil {
		cfg.AwaitOpen = s.awaitOpen
	}
	if s.secrets.certs != nil {
		cfg.TLS = s.secrets.certs.HTTP()
	}
	if s.secrets.managed != nil {
		cfg.Authority, cfg.CAFile = s.secrets.managed, s.cfg.ManagedCA()
	}
	if s.s3 != nil {
		cfg.S3, _ = s.s3.Addr().(*net.TCPAddr)
	}
	cfg.Hosts, cfg.Balancers = s.cfg.Hosts(), s.cfg.Balancers
	cfg.Audit, cfg.Refused, cfg.Warnings = s.secrets.audit.Write, s.secrets.audit.Refuse, s.ownWarnings
	cfg.Watched, cfg.SearchAudit, cfg.AdmitAudit = s.watched, s.searchAudit, s.secrets.audit.Admit
	cfg.WatchedPrefixes = s.watchedPrefixes
	return cfg
}
