package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/certs"
)

const defaultCertsDir = "./tiercel-certs"

func (a *app) certsCommand() *command {
	cmd := &command{
		Use:   "certs",
		Short: "Create the TLS certificates for a cluster's nodes and clients",
		Long: `Creates a certificate authority (CA) for one cluster and a certificate for each of
its nodes. Keep ca.key only on the machine that issues certificates. A node gets
ca.crt and its own two files; clients get ca.crt.

Nodes accept each other only with a certificate that this authority has signed and marked as
a node's. A certificate from another tool needs the alternative name
URI:` + certs.NodeURI + ` and both extended key usages, server and client.`,
		Example: `  tiercel certs init-ca
  tiercel certs node node-1 --names node-1.example,10.0.0.11
  tiercel server --tls-ca tiercel-certs/ca.crt --tls-cert tiercel-certs/node-1.crt --tls-key tiercel-certs/node-1.key
  tiercel status --server https://node-1.example:8880 --tls-ca tiercel-certs/ca.crt`,
		Args: wantArgs(0, 0, ""),
		RunE: missingSubcommand,
	}
	cmd.AddCommand(a.initCACommand(), a.nodeCertCommand(), a.clientCertCommand())
	return cmd
}

func (a *app) initCACommand() *command {
	var dir, output string
	cmd := &command{
		Use:   "init-ca",
		Short: "Create the CA of a cluster: ca.crt and ca.key",
		Long: `Writes the key and the certificate of a new CA in --dir, which is created if needed, and
prints the names of the two files. Existing files are not overwritten.`,
		Example: "  tiercel certs init-ca\n  tiercel certs init-ca --dir /secure/tiercel-certs",
		Args:    wantArgs(0, 0, ""),
		RunE: func(*command, []string) error {
			pair, err := certs.InitCA(dir, time.Now())
			if err != nil {
				return err
			}
			return a.printPair(pair, output)
		},
	}
	cmd.Flags().StringVar(&dir, "dir", defaultCertsDir, "`DIR` for the files")
	addOutput(cmd.Flags(), &output)
	return cmd
}

func (a *app) nodeCertCommand() *command {
	var (
		r             certs.Request
		names, output string
	)
	cmd := &command{
		Use:   "node NAME",
		Short: "Create the certificate of a node: NAME.crt and NAME.key",
		Long: `Creates a certificate for a node, signed by the CA in --dir. --names are the host names
and addresses by which clients and other nodes reach it; connections by any other name fail.
Existing files are overwritten only with --replace. A running server loads the new files
within seconds, without a restart.`,
		Example: `  tiercel certs node node-1 --names node-1.example,10.0.0.11,127.0.0.1
  tiercel certs node node-1 --names node-1.example,10.0.0.11,127.0.0.1 --replace`,
		Args: wantArgs(1, 1, "one NAME"),
		RunE: func(_ *command, args []string) error {
			r.Name = args[0]
			for name := range strings.SplitSeq(names, ",") {
				if name = strings.TrimSpace(name); name != "" {
					r.Names = append(r.Names, name)
				}
			}
			return a.issueCertificate(r, output)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "dir", defaultCertsDir, "`DIR` of the authority, and for the files")
	flags.StringVar(&names, "names", "localhost,127.0.0.1,::1", "`HOST,…` by which the node is reached, without ports")
	flags.IntVar(&r.Days, "days", certs.NodeDays,
		fmt.Sprintf("valid for `N` days, at most %d", certs.MaxNodeDays))
	flags.BoolVar(&r.Replace, "replace", false, "renew an existing certificate")
	addOutput(flags, &output)
	return cmd
}

func (a *app) clientCertCommand() *command {
	r, output := certs.Request{Client: true}, ""
	cmd := &command{
		Use:   "client NAME",
		Short: "Create a certificate for clients of the API: NAME.crt and NAME.key",
		Long: `Creates a certificate for clients of a server that runs with
'tiercel server --tls-client-auth require'. The token still decides who the client is and
what it may do. The certificate is not valid between nodes.`,
		Example: `  tiercel certs client laptop
  tiercel status --server https://node-1.example:8880 --tls-ca ca.crt --tls-cert laptop.crt --tls-key laptop.key`,
		Args: wantArgs(1, 1, "one NAME"),
		RunE: func(_ *command, args []string) error {
			r.Name = args[0]
			return a.issueCertificate(r, output)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "dir", defaultCertsDir, "`DIR` of the authority, and for the files")
	flags.IntVar(&r.Days, "days", certs.NodeDays,
		fmt.Sprintf("valid for `N` days, at most %d", certs.MaxNodeDays))
	flags.BoolVar(&r.Replace, "replace", false, "renew an existing certificate")
	addOutput(flags, &output)
	return cmd
}

func (a *app) issueCertificate(r certs.Request, output string) error {
	pair, err := certs.Issue(r, time.Now())
	if model.CodeOf(err) == model.CodeInvalidArgument {
		return &usageError{err: errors.New(tiercel.Message(err))}
	}
	if err != nil {
		return err
	}
	return a.printPair(pair, output)
}

func (a *app) printPair(pair certs.Pair, output string) error {
	return a.printResult(output, map[string]any{"cert": pair.Cert, "key": pair.Key},
		"%s\n%s\n", pair.Cert, pair.Key)
}
