package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"os/signal"
	"syscall"
	"time"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/trust/audit"
	"tiercel/node/config"
	"tiercel/node/serve"
)

func serverCommand() *cli.Command {
	var check bool
	cmd := cli.Plain(&cli.Command{
		Use:   "server",
		Short: "Run a node",
		Long: `Runs one node until SIGTERM or SIGINT shuts it down cleanly; a second signal
stops it immediately. When it is ready, it prints one line to standard output:

  ready http=<host:port> rpc=<host:port> node=<id> s3=<host:port>

With --secure, the first node of a cluster turns on TLS and authentication, and prints the
command with which others join. Commands on a node's machine then need no token, if their
user can read its data directory. A node that has had credentials keeps requiring them,
unless you give --no-auth.

Logs go to standard error. Every flag is also an environment variable (--data-dir is
TIERCEL_DATA_DIR) and a key of the YAML file named by --config (data-dir: /srv/tiercel);
'tiercel config example' prints such a file. Flags override the environment, which
overrides the file. Unknown names are rejected, and all problems are reported together.
--check validates the settings and the files they refer to, and shows each setting with
its source, without starting the node.

` + audit.Help + `

Exit status: 0 clean shutdown, or --check found nothing wrong; 1 failed; 2 the
settings are wrong.`,
		Example: `  tiercel server
  tiercel server --data-dir /srv/tiercel --disk-type nvme --capacity 500GiB
  tiercel server --data-dir /var/lib/tiercel --disk /mnt/a --disk /mnt/b,type=hdd,capacity=4TiB
  tiercel server --secure --license license.txt
  tiercel server --rpc 127.0.0.1:8893 --http 127.0.0.1:8881 --data-dir ./second --join 127.0.0.1:8892
  tiercel server --http 10.0.0.12:8880 --rpc 10.0.0.12:8892 --auth-tokens tokens.yaml --tls-ca ca.crt --tls-cert node-2.crt --tls-key node-2.key
  TIERCEL_HTTP=127.0.0.1:9000 tiercel server --config /etc/tiercel/tiercel.yaml
  tiercel server --config /etc/tiercel/tiercel.yaml --check`,
	}, func(c *cli.Call) error {
		cfg, err := config.Load(c.Flags(), c.Environ)
		// The files are checked even if the settings are invalid, so that the user sees all problems together.
		err = errors.Join(err, serve.CheckFiles(cfg))
		switch {
		case err != nil:
			return cli.Usage(err)
		case check:
			// The settings name no credentials, but the data directory has had some, so the node still requires them.
			if cfg.StaysClosed() {
				fmt.Fprintln(c.Stderr, "note: "+config.ClosedNotice)
			}
			return explainServer(c, cfg)
		}
		return runNode(c, cfg)
	})
	config.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&check, "check", false, "only check the settings, and show each with its source")
	cmd.Flags().StringP("output", "o", "table", "`FORM` of what --check shows: table or json")
	cmd.Flags().SortFlags = false
	// A malformed flag ends the command before the function above runs. This reports the problems of the environment
	// and of the configuration file together with it.
	cmd.SetFlagErrorFunc(func(c *cli.Command, err error) error {
		return config.WithFlagError(cli.ExplainFlag(c, err), c.Flags(), cli.AppOf(c).Environ)
	})
	return cmd
}

// runNode runs a node, and the profiling server if configured. A requested stop returns nil.
func runNode(c *cli.Call, cfg config.Server) error {
	ctx := c.Context()
	log := newLogger(cfg, c.Stderr)
	for _, w := range cfg.Warnings() {
		log.Warn("this node is not fully protected", "warning", w)
	}
	if cfg.StaysClosed() {
		log.Warn("authentication stays on without a token file or a root key", "notice", config.ClosedNotice)
	}
	if cfg.Pprof != "" {
		stop, err := serveProfiles(cfg.Pprof, log)
		if err != nil {
			return err
		}
		defer stop()
	}
	// By default, both signals end the process in a way that systemd counts as success, so it would not restart it.
	// SIGHUP only reloads files. SIGPIPE means that the reader of the log has gone, which is no reason to stop serving.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGPIPE)
	err := serve.Run(ctx, cfg, log, c.Stdout)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	// If the node has asked for a restart, this replaces the process and does not return. Otherwise it returns err.
	return serve.StartAgain(err)
}

// newLogger writes records of the configured level and format to out, unless that is blocked.
func newLogger(cfg config.Server, out io.Writer) *slog.Logger {
	w := &droppingWriter{out: out}
	o := &slog.HandlerOptions{Level: cfg.LogLevel}
	log := slog.New(slog.NewTextHandler(w, o))
	if cfg.LogFormat == "json" {
		log = slog.New(slog.NewJSONHandler(w, o))
	}
	w.resumed = func(dropped int) {
		log.Warn("log lines were dropped, because the output was blocked", "lines", dropped)
	}
	return log
}

// serveProfiles serves /debug/pprof/ at address, apart from the API.
func serveProfiles(address string, log *slog.Logger) (stop func(), err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on --pprof %s: %w", address, err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	log.Info("profiles are served", "address", listener.Addr().String())
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("profiles ended", "error", err)
		}
	}()
	return func() {
		if err := server.Close(); err != nil {
			log.Warn("profiles did not end cleanly", "error", err)
		}
	}, nil
}

// explainServer prints a node's effective settings without starting it.
func explainServer(c *cli.Call, cfg config.Server) error {
	list, err := config.Explain(c.Flags(), c.Environ)
	if err != nil {
		return cli.Usage(err)
	}
	for i, e := range list {
		// No setting names the address, so show the one that the node would choose.
		if e.Name == "advertise" && cfg.ChoosesAddress() {
			list[i].Value = serve.Advertised(c.Context(), cfg)
		}
	}
	return c.Show(list, nil, func() {
		for row, e := range cli.Table(c, "SETTING\tVALUE\tFROM", list) {
			row(e.Name, cmp.Or(e.Value, "-"), e.Source)
		}
	})
}
