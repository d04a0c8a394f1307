package serve

import (
	"math"
	"net"
	"path/filepath"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/httpapi"
	"tiercel/internal/data/backups"
)

// listenHTTP opens the port of the REST API and the hub.
func (s *serving) listenHTTP() (err error) {
	s.listener, err = net.Listen("tcp", s.cfg.HTTP)
	if err != nil {
		return model.Errorf(model.CodeUnavailable, "listen",
			"--http %s cannot be used: %s; choose another with --http", s.cfg.HTTP, listenProblem(err))
	}
	return nil
}

// newHTTPServer returns the server for the ports of --http and --s3. serveClients starts it.
func (s *serving) newHTTPServer(self model.NodeID, waits pace.Waits) *httpapi.Server {
	cfg := httpapi.Config{
		Node: s, NodeID: string(self), Env: s.env, MasterTerm: s.node.MasterTerm,

		// Limits, and what decides whether the node is too busy for a request.
		BatchMemory: s.memory.batches, StallTimeout: s.cfg.StallTimeout, MaxConnections: s.maxConnections(),
		Crowded: s.client.Crowded, Overloaded: s.client.Overloaded, ExpectPut: s.client.ExpectPut,
		PeerBytes: s.peerBytes, SpoolDir: filepath.Join(s.cfg.DataDir, "tmp"),

		// The services behind the routes.
		Links: s.links, Policies: s.policies, Mirror: s.mirror, SpreadHubUploads: s.cfg.HubSpread,
		Backups: (&backups.Service{Cluster: s.client, Env: s.env}).Serve, Changes: s.changes,

		Logger: s.log, Registry: s.registry, Tracer: s.tracer, Waits: waits,
	}
	server := httpapi.New(s.withAccessControl(cfg), s.client)
	server.Windows = &s.windows
	return server
}

// peerBytes returns the bytes of content that this node has sent to other nodes.
func (s *serving) peerBytes() (sent uint64) {
	for _, t := range s.node.Transfers() {
		sent += t.SentBytes
	}
	return sent
}

// serveClients starts to accept connections. A listener that fails ends the node.
func (s *serving) serveClients() {
	go func() { s.exit(s.http.Serve(s.listener)) }()
	if s.s3Listener != nil {
		go func() {
			// At the first start of a managed node, S3 waits for the certificate; awaitAuthority says why.
			s.awaitAuthority()
			s.exit(s.serveS3())
		}()
	}
}

// exit makes Run stop the node and return err. Only the first call counts.
func (s *serving) exit(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// openFiles returns how many files the process may open.
func openFiles() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return math.MaxInt32
	}
	return int(min(files.Cur, math.MaxInt32))
}

// maxConnections returns the limit for each of the two listeners for clients: a quarter of the files that the process
// may open. With the connections that they are refusing they leave three eighths for the index, volumes, the log and
// other nodes.
func (s *serving) maxConnections() int {
	files := openFiles()
	if files/4 >= httpapi.DefaultMaxConnections {
		return httpapi.DefaultMaxConnections
	}
	s.log.Info("the limit on open files lowers the limit on connections", "open_files", files, "connections", files/4)
	return files / 4
}
