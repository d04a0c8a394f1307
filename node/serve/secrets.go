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

// This file reads the secrets that the settings name, and reads them again when their files change, so that an operator
// can revoke a token or replace a certificate without a restart.
//
// At the start, an invalid file is an error. Later it is only reported, and the previous content stays in force. The
// token file is the exception: it may hold a revocation, so its credentials stop working after tokenFileGrace.

// reloadInterval is how often the files of secrets are checked for changes.
const reloadInterval = 2 * time.Second

// tokenFileGrace is how long the credentials of the token file work after the node has last seen them in that file.
const tokenFileGrace = time.Minute

// secrets holds the node's credentials, certificates and keys, and the audit log that records their use.
type secrets struct {
	tokens     *tokens.Live // the credentials of the token file and the root key; empty without both
	tokenWatch *watch.Watch // nil without a token file

	certs   *certs.Live     // nil without TLS. On a managed node, openManaged sets it
	managed *authority.Node // renews certs; nil unless the node is managed

	local *localnode.Node // the admin token for commands on this machine; nil if there is none
	peers *peer.Dialer    // calls other clusters with the tokens of --link-secrets
	keys  *keyring.Live   // encryption keys
	audit *audit.Log

	reloads []task.Task // one for each call of reloadOnChange; they start with the actors
}

// reloadFunc reads a secret again. It may return a description of what has changed, for the log and the audit log.
type reloadFunc func() (changes string, err error)

// openSecrets reads all secrets, and registers the tasks that reload them. It continues after an invalid file, so that
// its error lists everything that the operator must repair.
//
// Each step calls watch.Files before it reads its files. In the other order, a change between the two would never be
// noticed.
func (s *serving) openSecrets() error {
	err := errors.Join(s.openTokens(), s.openCertificates(), s.openLinkSecrets(), s.openKeyring())
	if err != nil {
		return model.Errorf(model.CodeInvalidArgument, "read tokens and certificates", "%w", err)
	}
	return nil
}

// openTokens reads the token file, if there is one, and adds the root key to its credentials.
func (s *serving) openTokens() (err error) {
	path := s.cfg.AuthTokens
	if path != "" {
		s.secrets.tokenWatch = watch.Files(path)
		s.reloadOnChange(s.secrets.tokenWatch, "tokens", path, func() (string, error) {
			changes, err := s.secrets.tokens.Reload()
			return changes.String(), err
		})
	}
	s.secrets.tokens, err = tokens.Open(path, s.cfg.RootKeys()...)
	return err
}

// openCertificates reads the files of --tls-cert, --tls-key and --tls-ca, if the node has them.
func (s *serving) openCertificates() (err error) {
	if s.cfg.TLSCert == "" {
		return nil
	}
	files := certFiles(s.cfg)
	watched := watch.Files(files.Paths()...)
	s.secrets.certs, err = certs.Open(files, s.env.Now)
	s.reloadOnChange(watched, "certificates", files.Cert, func() (string, error) {
		return "", s.secrets.certs.Reload()
	})

	// With --tls-ca, the files decide which peers this node trusts. If their task keeps crashing, the node halts,
	// because it would otherwise keep trusting an authority that the operator has removed.
	reloadTask := &s.secrets.reloads[len(s.secrets.reloads)-1] // reloadOnChange has just appended it
	reloadTask.Vital = files.CA != ""
	return err
}

// openLinkSecrets reads the tokens that links present to other clusters. Without the file, links can still call
// clusters that need no token.
func (s *serving) openLinkSecrets() (err error) {
	path := s.cfg.LinkSecrets
	if path != "" {
		s.reloadOnChange(watch.Files(path), "link secrets", path, func() (string, error) {
			return "", s.secrets.peers.Reload()
		})
	}
	s.secrets.peers, err = peer.Open(s.env, path)
	return err
}

// tokenFileStale reports whether the token file may have a revocation that this node has not read: for tokenFileGrace
// the file has been invalid or its disk has hung, or the last reload has panicked. Its credentials then get 503, and so
// does the root key, which is kept in the same table. The cluster's credentials keep working.
func (s *serving) tokenFileStale() bool {
	return s.secrets.tokenWatch != nil && s.secrets.tokenWatch.Stale(s.env.Now(), tokenFileGrace)
}

// CheckFiles reads the licence and the secrets that the settings name, and returns everything that is wrong with them.
// It keeps nothing open. 'tiercel server' calls it before each start and for --check. cfg may itself be invalid,
// because that command reports the problems of the settings and those of their files together.
func CheckFiles(cfg config.Server) error {
	e := env.Live{}
	var problems []error // errors.Join drops the nil ones

	_, err := licensing.Read(cfg.License)
	var coded *model.Error
	if errors.As(err, &coded) {
		err = errors.New(coded.Message) // without the name of the operation
	}
	problems = append(problems, err)

	if cfg.AuthTokens != "" {
		_, err = tokens.Open(cfg.AuthTokens, cfg.RootKeys()...)
		problems = append(problems, err)
	}
	// The node also refuses to start if it cannot read its list of revoked credentials.
	problems = append(problems, tokens.CheckHistory(cfg.DataDir))

	if cfg.TLSCert != "" && cfg.TLSKey != "" { // package config reports if only one is set
		_, err = certs.Open(certFiles(cfg), e.Now)
		problems = append(problems, err)
	}
	if cfg.InitialCA != "" {
		_, err = certs.ReadAuthority(cfg.InitialCA)
		problems = append(problems, err)
	}

	_, err = keyringSource(cfg).Read(context.Background(), e) // this runs --keyring-command
	problems = append(problems, err)
	_, err = peer.Open(e, cfg.LinkSecrets)
	problems = append(problems, err)
	return errors.Join(problems...)
}

// certFiles returns the TLS settings of a node whose certificate comes from files.
func certFiles(cfg config.Server) certs.Files {
	return certs.Files{
		Cert: cfg.TLSCert, Key: cfg.TLSKey, CA: cfg.TLSCA,
		Clients:    cfg.TLSClients == "require",
		Advertised: advertisedHost(cfg),
	}
}

// advertisedHost returns the host that other nodes dial, which the certificate must cover for TLS between nodes. It
// returns "" if the settings do not determine it, as with --rpc 0.0.0.0:8892 and no --advertise.
func advertisedHost(cfg config.Server) string {
	host, _, _ := net.SplitHostPort(cfg.Advertise) // package config reports a malformed one

	// Without --advertise, a node advertises the IP address to which it is bound, even if --rpc is a name.
	bound, err := net.ResolveTCPAddr("tcp", cfg.RPC)
	boundToOneIP := err == nil && bound.IP != nil && !bound.IP.IsUnspecified()
	if host == "" && boundToOneIP {
		return bound.IP.String()
	}
	return host
}

// reloadOnChange appends a task to secrets.reloads that calls reload when the files change, on SIGHUP, and periodically
// after a reload has failed. kind names the secret in the task's name and in the logs, and path is shown with it.
func (s *serving) reloadOnChange(files *watch.Watch, kind, path string, reload reloadFunc) {
	// SIGHUP is noted from now on, although the task starts later.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	context.AfterFunc(s.base, func() { signal.Stop(hangup) })

	reloadAndReport := func(isRetry bool) error {
		changes, err := reload()
		// The failure of an unchanged file was reported at the first attempt. Its retries would flood the logs.
		if err == nil || !isRetry {
			s.reportReload(kind, path, changes, err)
		}
		return err
	}
	s.secrets.reloads = append(s.secrets.reloads, task.Task{
		Name: "reload-" + strings.ReplaceAll(kind, " ", "-"),
		Run: func(ctx context.Context, e env.Env) error {
			files.Run(ctx, e, reloadInterval, hangup, reloadAndReport)
			return nil
		},
	})
}

// reportReload writes the result of a reload to the log and to the audit log, where the node itself is the author.
func (s *serving) reportReload(kind, path, changes string, err error) {
	record := httpapi.Action{
		At: s.env.Now().UTC(), Name: "node", Route: "reload " + kind, Subject: path, Outcome: httpapi.Done,
		Detail: changes,
	}
	if err != nil {
		s.log.Error("a file was changed and cannot be used; what was read before is in force "+
			"(a token file only for one minute)", "path", path, "error", err)
		record.Outcome = string(model.CodeInvalidArgument)
		record.Detail = err.Error()
	} else {
		s.log.Info("a file was read again", "what", kind, "path", path, "changes", changes)
	}
	s.secrets.audit.Write(record)
}

// withAccessControl returns the configuration of the HTTP server with authentication, TLS and auditing added.
func (s *serving) withAccessControl(cfg httpapi.Config) httpapi.Config {
	// Authentication. An open node leaves Tokens nil, and the server then requires none. If that node does not know yet
	// whether its cluster has credentials, requests wait for the answer.
	cfg.Access = clusterAccess{Directory: s.identity, Sealer: s.sealer}
	cfg.TokensReady = s.tokensReady
	if s.cfg.Authenticates() {
		cfg.Tokens = s.identity
		cfg.Issuers = s.issuers
	}
	if s.mayOpen != nil {
		cfg.AwaitOpen = s.awaitOpen
	}

	// TLS, and the addresses under which clients reach the node. The S3 address is that of the listener, because the
	// setting may have port 0.
	if s.secrets.certs != nil {
		cfg.TLS = s.secrets.certs.HTTP()
	}
	if s.secrets.managed != nil {
		cfg.Authority = s.secrets.managed
		cfg.CAFile = s.cfg.ManagedCA()
	}
	if s.s3Listener != nil {
		cfg.S3, _ = s.s3Listener.Addr().(*net.TCPAddr)
	}
	cfg.Hosts = s.cfg.Hosts()
	cfg.Balancers = s.cfg.Balancers
	cfg.Warnings = s.ownWarnings

	// The audit log. A path is watched if an audit rule asks that the access to its content is recorded.
	cfg.Audit = s.secrets.audit.Write
	cfg.Refused = s.secrets.audit.Refuse
	cfg.AdmitAudit = s.secrets.audit.Admit
	cfg.SearchAudit = s.searchAudit
	cfg.Watched = s.watched
	cfg.WatchedPrefixes = s.watchedPrefixes
	return cfg
}
