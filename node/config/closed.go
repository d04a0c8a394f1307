package config

import (
	"errors"
	"os"
	"path/filepath"

	"tiercel/internal/trust/audit"
	"tiercel/node/localnode"
	"tiercel/store/datadir"
)

// Authenticates reports whether clients need credentials. Removing a setting never turns that off; only --no-auth does.
func (s *Server) Authenticates() bool { return s.HasHadCredentials() && !s.NoAuth }

// HasHadCredentials reports whether the node has credentials by its settings, or had some at an earlier start.
func (s *Server) HasHadCredentials() bool { return s.namesCredentials() || s.hadCredentials }

// StaysClosed reports whether the node authenticates only because of its data directory. Clients then need a credential
// of the cluster, or the local token.
func (s *Server) StaysClosed() bool { return s.Authenticates() && !s.namesCredentials() }

func (s *Server) namesCredentials() bool {
	return s.AuthTokens != "" || s.RootAccessKey != "" || s.Managed()
}

// findPastCredentials examines the data directory. Release 0.1.0 wrote no mark, so its other traces count as well: the
// local token of a node that did not stop cleanly, and the audit log.
func findPastCredentials(s *Server) {
	if s.namesCredentials() || s.DataDir == "" {
		return
	}
	// noLocalToken is nil if the file exists. Only a node with authentication writes it.
	_, noLocalToken := os.Lstat(filepath.Join(s.DataDir, localnode.FileName))
	s.hadCredentials = datadir.RequiresAuth(os.DirFS(s.DataDir)) || noLocalToken == nil ||
		audit.ShowsCredentials(s.DataDir)
}

func checkNoAuth(s *Server) []error {
	if s.NoAuth && s.namesCredentials() {
		return []error{errors.New("no-auth: it contradicts --auth-tokens, a root key and a secure node " +
			"(by --secure, --join-token or its data directory); leave it out")}
	}
	return nil
}

// closedWarnings returns a warning if the node's authentication differs from that of its earlier starts.
func (s *Server) closedWarnings() []string {
	if s.NoAuth && s.hadCredentials {
		return []string{"this node has had credentials, but --no-auth makes every client an admin; " +
			"remove that setting to require them again"}
	}
	return nil
}

// ClosedNotice tells the operator of a node that StaysClosed how to get access.
const ClosedNotice = "this node or its cluster has had credentials, so clients still need them. To create a token, " +
	"run 'tiercel access token create NAME --cluster --role admin' on this machine, with TIERCEL_DATA_DIR set to the " +
	"data directory. To serve every client without credentials, start the node with --no-auth"
