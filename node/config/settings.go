package config

import (
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"tiercel/cluster/disks"
	nodenames "tiercel/cluster/names"
	"tiercel/internal/data/mirror"
)

// Server is the validated configuration of one node, as Load returns it for `tiercel server`. Most fields hold the
// setting of the same name, and the table settings has their help texts. In an address to listen on, port 0 lets the
// system pick a free port.
type Server struct {
	// Storage.
	DataDir    string // never empty
	Disks      []Disk // if there are none, volumes are stored in DataDir
	DiskType   string // of the disks that state none: auto, nvme, ssd or hdd
	Capacity   int64  // the bytes that DataDir may use; 0: the whole file system
	IndexCache int64  // in bytes; 0: derived from the size of the memory
	ReadCache  int64  // in bytes; 0: derived from the size of the memory; negative: no cache

	// Addresses, each as host:port.
	HTTP      string   // of the REST API and the hub
	S3        string   // of the S3 interface; empty: S3 is off
	RPC       string   // on which the node listens for other nodes
	Advertise string   // which other nodes dial; empty: the address to which RPC is bound
	Join      []string // the RPC addresses of the cluster to join; if there are none, a new node creates a cluster

	// S3.
	S3Domain string   // a request may name its bucket as a subdomain of this; empty: only in its path
	Buckets  []string // are created in the default tenant at each start, if they are missing

	// The node's failure domains, and its name.
	DC   string // the datacenter; may be empty
	Rack string // may be empty
	Host string // empty: the machine's id
	Name string // empty: Host, or else the machine's host name

	HeartbeatInterval       time.Duration // between two reports of this worker to the master
	MasterHeartbeatInterval time.Duration // between two Raft heartbeats; it determines how fast a master is replaced
	JournalInterval         time.Duration // between two writes of the catalog's commit journal, on the master
	StallTimeout            time.Duration // how long a client may pause within an upload or a download
	ShutdownDelay           time.Duration // how long a stopping node keeps serving while it reports not ready

	License  string // the path of a signed licence; empty: none
	Failover bool   // allows several voters; it counts only when this node creates the cluster

	// Monitoring.
	LogLevel  slog.Level
	LogFormat string // text or json
	Pprof     string // a host:port on loopback for profiles; empty: off
	Traces    Traces
	Audit     Audit

	// The Hugging Face Hub interface.
	Hub       mirror.Settings
	HubSpread bool // lets clients send their LFS uploads to other nodes of the datacenter

	// Who may connect.
	Access
	AllowedHosts []string       // further names that a node without authentication accepts in the Host header
	Balancers    []netip.Prefix // the load balancers that may name their client in a PROXY header
	// Insecure allows listening beyond loopback without TLS or authentication. It never turns authentication off: a
	// node that has had credentials keeps requiring them, so that losing a setting does not open it.
	Insecure bool
	// NoAuth does turn authentication off on such a node.
	NoAuth bool

	// Load derives these facts. They are not settings.
	markedSecure   bool // the data directory was started with --secure before, so the node stays managed
	hadCredentials bool // no setting names credentials, but the data directory shows that the node has had some
	s3Default      bool // the field S3 has the default of a managed node, which may differ from DefaultS3
}

// Access holds the settings for authentication, TLS and encryption. An empty path means that there is no such file.
type Access struct {
	AuthTokens  string // the path of the token file, which lists bearer tokens and S3 keys
	LinkSecrets string // the path of the tokens that this node presents to other clusters

	RootAccessKey, RootSecretKey string // the S3 key of an admin, which needs no token file

	// Certificates from files. A managed node must have none of these files.
	TLSCert    string // the path of this node's certificate, for HTTP, and with TLSCA also for other nodes
	TLSKey     string // the path of its private key
	TLSCA      string // the path of the authorities that sign the certificates of other nodes
	TLSClients string // "require" if HTTP clients also need a certificate that TLSCA has signed, or else "none"

	// Certificates that the cluster issues. Secure and JoinToken each make the node managed; see Server.Managed.
	Secure      bool
	JoinToken   string        // lets a new node get its first certificate
	InitialCA   string        // the directory with the cluster's first authority, in place of a join token
	TLSNames    []string      // additional names in the certificate
	TLSLifetime time.Duration // of each certificate

	// Encryption keys. At most one of the two is set.
	Keyring        string // the path of the keyring
	KeyringCommand string // a shell command that prints the keyring
}

// DefaultS3 is the default address of the S3 interface.
const DefaultS3 = "127.0.0.1:8890"

// The ranges of intervals. The help texts in the table repeat them. For the heartbeats, see "Worker health" and "Master
// election" in docs/design.md.
const (
	minHeartbeat       = 50 * time.Millisecond // of both kinds of heartbeat
	maxHeartbeat       = time.Hour
	maxMasterHeartbeat = time.Minute
	minJournal         = 100 * time.Millisecond
	maxJournal         = time.Hour
	minStall           = time.Second
	maxStall           = 24 * time.Hour
	maxShutdownDelay   = 10 * time.Minute
)

// The least values of --index-cache, --read-cache and --audit-allowance, in bytes.
const (
	MinIndexCache     = 8 << 20
	minReadCache      = 1 << 20
	minAuditAllowance = 1 << 10
)

// listSeparator joins the items of a list setting into one text. It is no comma, because an item of --disk has commas.
const listSeparator = ";"

// A setting is one flag, one environment variable and one key of the YAML file, all of the same name.
//
// Its value is plain text, whatever its source, until parse converts it. An invalid number or duration therefore does
// not stop the parsing of the flags, and is reported together with all other problems.
type setting struct {
	name        string
	defaultText string // is parsed like any other value, so parse must accept it even if it is empty
	usage       string // the help text; the word in back quotes becomes the name of the flag's argument

	boolean bool // the flag needs no argument
	secret  bool // Explain, which lists the settings in force, hides the value
	// list means that the flag can be repeated, and that the file can have a YAML list. parse gets the items joined by
	// listSeparator. A setting such as join is no list in this sense: it is one text, which parse splits at commas.
	list bool

	// parse validates a value and stores it in s. Its error need not name the setting, because the caller adds that.
	// The parsers that several settings share are in values.go.
	parse func(s *Server, value string) error
}

// settings is the only list of a node's settings. The flags, the environment variables, the keys of the file, the help
// and the example file are all derived from it. To add a setting, add a field to Server and a row here.
//
// The rows are parsed in this order, which is also their order in the example file. Apart from disk, a row checks only
// its own value. Load afterwards checks the rules that involve several settings.
var settings = []setting{
	// Where the node stores its data. data-dir must precede disk, whose parser checks each path against it.
	{name: "data-dir", defaultText: "./tiercel-data",
		usage: "`DIR` that holds the node's identity, metadata and audit log (audit/), and without --disk its content",
		parse: func(s *Server, v string) error { return parseDir(&s.DataDir, v) }},
	{name: "disk", list: true,
		usage: "`DIR[,type=TYPE][,capacity=BYTES]` of a disk for content. Repeat the flag for each disk; use ';' " +
			"between them in the environment, and a list in the file",
		parse: parseDisks},

	// The node's addresses, and how it finds its cluster. On a managed node, applyManaged replaces the default hosts.
	{name: "http", defaultText: "127.0.0.1:8880",
		usage: "`HOST:PORT` of the HTTP API; port 0 picks a free one",
		parse: func(s *Server, v string) error { return parseListen(&s.HTTP, v) }},
	{name: "s3", defaultText: DefaultS3,
		usage: "`HOST:PORT` of the S3 interface, or off; port 0 picks a free one; if another node of this machine " +
			"has the default port, S3 stays off",
		parse: func(s *Server, v string) error { return parseS3(&s.S3, v) }},
	{name: "s3-domain",
		usage: "`DOMAIN` for virtual-hosted buckets: s3.example.com for https://BUCKET.s3.example.com/KEY",
		parse: func(s *Server, v string) error { return parseLabel(&s.S3Domain, v) }},
	{name: "buckets",
		usage: "`NAME,…` of buckets that each start creates if they are missing",
		parse: parseBuckets},
	{name: "rpc", defaultText: "127.0.0.1:8892",
		usage: "`HOST:PORT` for other nodes; port 0 picks a free one",
		parse: func(s *Server, v string) error { return parseListen(&s.RPC, v) }},
	{name: "advertise",
		usage: "`HOST:PORT` at which other nodes reach this one (default: the --rpc address)",
		parse: func(s *Server, v string) error { return parseAdvertise(&s.Advertise, v) }},
	{name: "join",
		usage: "`HOST:PORT,…` rpc addresses of nodes of the cluster to join; a DNS name may stand for several. They " +
			"are only hints after the first join. New nodes that all have the same list wait for " +
			"'tiercel cluster init'",
		parse: func(s *Server, v string) error { return parseJoin(&s.Join, v) }},

	// Certificates that the cluster manages.
	{name: "secure", defaultText: "false", boolean: true,
		usage: "use TLS and authentication, with certificates that the cluster issues and renews; the node then " +
			"listens on all interfaces, and advertises the machine's address. The data directory stays secure",
		parse: func(s *Server, v string) error { return parseBool(&s.Secure, v) }},
	{name: "join-token", secret: true,
		usage: "`TOKEN` with which a new node joins a secure cluster; implies --secure. It may expire afterwards",
		parse: parseJoinToken},
	{name: "initial-ca",
		usage: "`DIR` with ca.crt and ca.key of the first CA for --secure, the same on all nodes. They then need no " +
			"join token until that CA is withdrawn",
		parse: func(s *Server, v string) error { return parsePath(&s.InitialCA, v) }},
	{name: "tls-names",
		usage: "`NAME,…` additional DNS names and IP addresses for the certificate of --secure, as of a load balancer",
		parse: parseTLSNames},
	{name: "tls-lifetime", defaultText: "2160h",
		usage: "`DURATION` for which the certificate of --secure is valid, 10s to 8760h; it is renewed after a third",
		parse: func(s *Server, v string) error {
			return parseInterval(&s.TLSLifetime, v, minTLSLifetime, maxTLSLifetime)
		}},

	// What a new cluster starts with.
	{name: "failover", defaultText: "true", boolean: true,
		usage: "let three or five nodes vote, so that a failed master is replaced; applies only to a new cluster",
		parse: func(s *Server, v string) error { return parseBool(&s.Failover, v) }},
	{name: "license",
		usage: "`FILE` with a signed licence; used for a new cluster, or installed after joining if it is newer than " +
			"the cluster's",
		parse: func(s *Server, v string) error { s.License = v; return nil }},

	// What placement knows about the node, and its name.
	{name: "disk-type", defaultText: "auto",
		usage: "`TYPE` of disks that set none: auto, nvme, ssd or hdd",
		parse: func(s *Server, v string) error { return parseOneOf(&s.DiskType, v, "auto", "nvme", "ssd", "hdd") }},
	{name: "dc",
		usage: "`LABEL` of the datacenter; without an enterprise licence it must be the same for all nodes of a " +
			"cluster",
		parse: func(s *Server, v string) error { return parseLabel(&s.DC, v) }},
	{name: "rack",
		usage: "`LABEL` of the rack",
		parse: func(s *Server, v string) error { return parseLabel(&s.Rack, v) }},
	{name: "name",
		usage: "`NAME` of this node in commands and their output (default: --host, or else the host name)",
		parse: parseName},
	{name: "host",
		usage: "`LABEL` of the failure domain; a host never has two copies of a file (default: the machine's id)",
		parse: func(s *Server, v string) error { return parseLabel(&s.Host, v) }},

	// Limits on space and memory.
	{name: "capacity", defaultText: "auto",
		usage: "`BYTES` the data directory may use, such as 500GiB; auto: the whole file system",
		parse: func(s *Server, v string) error { return parseSize(&s.Capacity, v, disks.MinCapacityBytes) }},
	{name: "index-cache", defaultText: "auto",
		usage: "`BYTES` of memory that cache the file index; auto: a tenth of the memory, at most 256MiB",
		parse: func(s *Server, v string) error { return parseSize(&s.IndexCache, v, MinIndexCache) }},
	{name: "read-cache", defaultText: "auto",
		usage: "`BYTES` of memory that cache content of other nodes, or 0; auto: 5 % of the memory, at most 256MiB",
		parse: parseReadCache},

	// Intervals and timeouts.
	{name: "heartbeat-interval", defaultText: "30s",
		usage: "`DURATION` between a worker's heartbeats, 50ms to 1h",
		parse: func(s *Server, v string) error {
			return parseInterval(&s.HeartbeatInterval, v, minHeartbeat, maxHeartbeat)
		}},
	{name: "master-heartbeat-interval", defaultText: "500ms",
		usage: "`DURATION` between voters' heartbeats, 50ms to 1m",
		parse: func(s *Server, v string) error {
			return parseInterval(&s.MasterHeartbeatInterval, v, minHeartbeat, maxMasterHeartbeat)
		}},
	{name: "journal-interval", defaultText: "2s",
		usage: "`DURATION` between writes of the commit journal that 'tiercel recover' reads, 100ms to 1h; the " +
			"master's value applies",
		parse: func(s *Server, v string) error {
			return parseInterval(&s.JournalInterval, v, minJournal, maxJournal)
		}},
	{name: "stall-timeout", defaultText: "10m",
		usage: "`DURATION` that a client may pause within an upload or a download, 1s to 24h; 30s at most while " +
			"memory or connections are short",
		parse: func(s *Server, v string) error { return parseInterval(&s.StallTimeout, v, minStall, maxStall) }},
	{name: "shutdown-delay", defaultText: "0s",
		usage: "`DURATION` for which the node keeps serving after SIGTERM while /readyz fails, for load balancers; " +
			"up to 10m",
		parse: func(s *Server, v string) error { return parseInterval(&s.ShutdownDelay, v, 0, maxShutdownDelay) }},

	// Logs, profiles, the audit log and traces.
	{name: "log-level", defaultText: "info",
		usage: "lowest `LEVEL` that is logged: debug, info, warn or error",
		parse: func(s *Server, v string) error { return parseLevel(&s.LogLevel, v) }},
	{name: "log-format", defaultText: "text",
		usage: "`FORMAT` of the log on standard error: text or json",
		parse: func(s *Server, v string) error { return parseOneOf(&s.LogFormat, v, "text", "json") }},
	{name: "pprof",
		usage: "`HOST:PORT` on loopback for profiles under /debug/pprof/ (default: off)",
		parse: func(s *Server, v string) error { return parsePprof(&s.Pprof, v) }},
	{name: "audit-allowance", defaultText: "auto",
		usage: "`BYTES` of change records that a principal may cause in a day before it is slowed down; auto: 64MiB",
		parse: func(s *Server, v string) error { return parseSize(&s.Audit.AllowanceBytes, v, minAuditAllowance) }},
	{name: "audit-collector",
		usage: "`URL` to which audit records are posted as JSON lines, or stdout (default: off)",
		parse: parseAuditCollector},
	{name: "audit-collector-auth",
		usage: "`FILE` with the value of the Authorization header for --audit-collector",
		parse: func(s *Server, v string) error { return parsePath(&s.Audit.AuthFile, v) }},
	{name: "trace-endpoint",
		usage: "`URL` of an OTLP/HTTP receiver for OpenTelemetry traces, such as http://localhost:4318 (default: off)",
		parse: parseTraceEndpoint},
	{name: "trace-sample", defaultText: "0.01",
		usage: "`FRACTION` of requests that are traced, 0 to 1; a request's traceparent header overrides it",
		parse: parseTraceSample},

	// The Hugging Face Hub interface, and its mirror of another hub.
	{name: "hub-upstream",
		usage: "`URL` of a hub from which /hub fetches missing models, such as https://huggingface.co (default: off)",
		parse: parseHubUpstream},
	{name: "hub-allow",
		usage: "`PATTERN,…` of the repositories that are fetched, such as Qwen/*,datasets/allenai/c4",
		parse: parseHubAllow},
	{name: "hub-tenants", defaultText: "default",
		usage: "`TENANT,…` whose readers can cause fetches; each has its own copy, within its quota",
		parse: parseHubTenants},
	{name: "hub-token",
		usage: "`FILE` with the token for --hub-upstream",
		parse: func(s *Server, v string) error { return parsePath(&s.Hub.Upstream.TokenFile, v) }},
	{name: "hub-redirect-hosts",
		usage: "`HOST,…` to which --hub-upstream may redirect although they are internal or behind a proxy; *.DOMAIN " +
			"for subdomains",
		parse: func(s *Server, v string) error { s.Hub.Upstream.RedirectHosts = splitList(v); return nil }},
	{name: "hub-max-size", defaultText: "200GiB",
		usage: "`BYTES` that the mirror stores of one commit",
		parse: parseHubMaxSize},
	{name: "hub-refresh", defaultText: "1h",
		usage: "`DURATION` after which a request for main checks the upstream for a new commit, or never",
		parse: parseHubRefresh},
	{name: "hub-spread", defaultText: "false", boolean: true,
		usage: "spread LFS uploads to /hub over the nodes of the datacenter; clients must reach all of them",
		parse: func(s *Server, v string) error { return parseBool(&s.HubSpread, v) }},

	// Credentials and keys.
	{name: "auth-tokens",
		usage: "`FILE` of bearer tokens, from 'tiercel security token-file create'; if set, every request needs a " +
			"token",
		parse: func(s *Server, v string) error { return parsePath(&s.AuthTokens, v) }},
	{name: "root-access-key",
		usage: "S3 access `KEY` of an admin; if set, every request needs credentials",
		parse: func(s *Server, v string) error { s.RootAccessKey = v; return nil }},
	{name: "root-secret-key", secret: true,
		usage: "`SECRET` of --root-access-key, at least 16 characters. Local users can read flags, so prefer the " +
			"environment or --config",
		parse: func(s *Server, v string) error { s.RootSecretKey = v; return nil }},
	{name: "keyring",
		usage: "`FILE` of encryption keys, from 'tiercel security keyring create'; the same on every node",
		parse: func(s *Server, v string) error { return parsePath(&s.Keyring, v) }},
	{name: "keyring-command",
		usage: "shell `COMMAND` that prints the keyring within 20 s; it runs at the start, each minute and on SIGHUP",
		parse: func(s *Server, v string) error { return parsePath(&s.KeyringCommand, v) }},
	{name: "link-secrets",
		usage: "`FILE` with the tokens that links present to other clusters; see 'tiercel link add --help'",
		parse: func(s *Server, v string) error { return parsePath(&s.LinkSecrets, v) }},

	// Certificates from files, as an alternative to secure.
	{name: "tls-cert",
		usage: "`FILE` with the certificate of this node, PEM, from 'tiercel security certs node'; enables HTTPS",
		parse: func(s *Server, v string) error { return parsePath(&s.TLSCert, v) }},
	{name: "tls-key",
		usage: "`FILE` with the key of --tls-cert, PEM",
		parse: func(s *Server, v string) error { return parsePath(&s.TLSKey, v) }},
	{name: "tls-ca",
		usage: "`FILE` with the cluster's CA certificate, PEM; enables TLS between nodes, which verify each other's " +
			"certificates",
		parse: func(s *Server, v string) error { return parsePath(&s.TLSCA, v) }},
	{name: "tls-client-auth", defaultText: "none",
		usage: "`MODE` for HTTP client certificates: none, or require (signed by --tls-ca; probes need one, too)",
		parse: func(s *Server, v string) error { return parseOneOf(&s.TLSClients, v, "none", "require") }},

	// Who may connect, and the two ways to turn protections off.
	{name: "allowed-hosts",
		usage: "`NAME,…` additional host names that a node without --auth-tokens accepts; *.DOMAIN for subdomains, * " +
			"for all",
		parse: func(s *Server, v string) error { return parseHosts(&s.AllowedHosts, v) }},
	{name: "proxy-protocol-from",
		usage: "`ADDRESS,…` IP addresses or networks of load balancers that name each client with PROXY protocol v2",
		parse: func(s *Server, v string) error { return parseBalancers(&s.Balancers, v) }},
	{name: "insecure", defaultText: "false", boolean: true,
		usage: "allow listening beyond loopback without TLS, and without authentication if the node has never had " +
			"credentials",
		parse: func(s *Server, v string) error { return parseBool(&s.Insecure, v) }},
	{name: "no-auth", defaultText: "false", boolean: true,
		usage: "make every client an admin, although this node or its cluster has had credentials",
		parse: func(s *Server, v string) error { return parseBool(&s.NoAuth, v) }},
}

// settingNames returns the names of all settings, in the order of the table.
func settingNames() []string {
	names := make([]string, len(settings))
	for i, s := range settings {
		names[i] = s.name
	}
	return names
}

// parseS3 parses the address of --s3. Server.S3 stores "off" as the empty string.
func parseS3(dst *string, v string) error {
	if v == "off" {
		*dst = ""
		return nil
	}
	return parseListen(dst, v)
}

// parseName parses --name. Commands accept a name in place of a node id, so a name must not look like an id.
func parseName(s *Server, v string) error {
	s.Name = v
	if v != "" && !nodenames.Valid(v) {
		return fmt.Errorf("%q is not a name such as store-1: use letters, digits, '.', '_' and '-', no id", v)
	}
	return nil
}

// parseReadCache parses --read-cache. The text "0" turns the cache off. It is stored as -1, because a size of 0 in
// Server stands for "auto".
func parseReadCache(s *Server, v string) error {
	if v == "0" {
		s.ReadCache = -1
		return nil
	}
	return parseSize(&s.ReadCache, v, minReadCache)
}
