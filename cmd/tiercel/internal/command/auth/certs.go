package auth

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/trust/certs"
)

const defaultCertsDir = "./tiercel-certs"

func certsCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "certs",
		Short: "Create the TLS certificates for a cluster's nodes and clients",
		Long: `Creates a certificate authority (CA) for one cluster and a certificate for each of
its nodes. Keep ca.key only on the machine that issues certificates. A node gets
ca.crt and its own two files; clients get ca.crt. With 'tiercel server --secure' the
cluster does this itself, and clients need only 'tiercel security certs fetch'.

Nodes accept each other only with a certificate that this authority has signed and marked as
a node's. A certificate from another tool needs the alternative name
URI:` + certs.NodeURI + ` and both extended key usages, server and client.`,
		Example: `  tiercel security certs init-ca
  tiercel security certs node node-1 --names node-1.example,10.0.0.11
  tiercel server --tls-ca tiercel-certs/ca.crt --tls-cert tiercel-certs/node-1.crt --tls-key tiercel-certs/node-1.key
  tiercel status --server https://node-1.example:8880 --tls-ca tiercel-certs/ca.crt`,
	}, initCACommand(), nodeCertCommand(), clientCertCommand(), fetchCACommand())
}

func initCACommand() *cli.Command {
	var dir string
	cmd := cli.Local(&cli.Command{
		Use:   "init-ca",
		Short: "Create the CA of a cluster: ca.crt and ca.key",
		Long: `Writes the key and the certificate of a new CA in --dir, which is created if needed, and
prints the names of the two files. Existing files are not overwritten.`,
		Example: "  tiercel security certs init-ca\n  tiercel security certs init-ca --dir /secure/tiercel-certs",
	}, func(c *cli.Call) error {
		pair, err := certs.InitCA(dir, time.Now())
		return printPair(c, pair, err)
	})
	cmd.Flags().StringVar(&dir, "dir", defaultCertsDir, "`DIR` for the files")
	return cmd
}

func nodeCertCommand() *cli.Command {
	cmd := issueCommand(certs.Request{}, &cli.Command{
		Use:   "node NAME",
		Short: "Create the certificate of a node: NAME.crt and NAME.key",
		Long: `Creates a certificate for a node, signed by the CA in --dir. --names are the host names
and addresses by which clients and other nodes reach it; connections by any other name fail.
Existing files are overwritten only with --replace, which keeps the names unless --names is
given. A running server loads the new files within seconds, without a restart.`,
		Example: `  tiercel security certs node node-1 --names node-1.example,10.0.0.11,127.0.0.1
  tiercel security certs node node-1 --replace`,
	})
	cmd.Flags().String("names", "localhost,127.0.0.1,::1", "`HOST,…` by which the node is reached, without ports")
	return cmd
}

func clientCertCommand() *cli.Command {
	return issueCommand(certs.Request{Client: true}, &cli.Command{
		Use:   "client NAME",
		Short: "Create a certificate for clients of the API: NAME.crt and NAME.key",
		Long: `Creates a certificate for clients of a server that runs with
'tiercel server --tls-client-auth require'. The token still decides who the client is and
what it may do. The certificate is not valid between nodes.`,
		Example: `  tiercel security certs client laptop
  tiercel status --server https://node-1.example:8880 --tls-ca ca.crt --tls-cert laptop.crt --tls-key laptop.key`,
	})
}

// issueCommand completes a command that issues a certificate like r.
func issueCommand(r certs.Request, cmd *cli.Command) *cli.Command {
	cli.Local(cmd, func(c *cli.Call) error {
		r.Name = c.Args[0]
		names, _ := c.Flags().GetString("names") // only a node has them
		for name := range strings.SplitSeq(names, ",") {
			if name = strings.TrimSpace(name); name != "" {
				r.Names = append(r.Names, name)
			}
		}
		// A renewal keeps the names of the old certificate. With the flag's default, the node would be reachable only
		// as localhost.
		if r.Replace && !r.Client && !c.Flags().Changed("names") {
			switch kept, err := certs.Names(certs.PairOf(r.Dir, r.Name).Cert); {
			case err == nil:
				r.Names = kept
			case !errors.Is(err, fs.ErrNotExist):
				return cli.Usagef("the names of the old certificate cannot be read (%v); give --names", err)
			}
		}
		pair, err := certs.Issue(r, time.Now())
		if model.CodeOf(err) == model.CodeInvalidArgument {
			return cli.Usagef("%s", tiercel.Message(err))
		}
		return printPair(c, pair, err)
	})
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "dir", defaultCertsDir, "`DIR` of the authority, and for the files")
	flags.IntVar(&r.Days, "days", certs.NodeDays,
		fmt.Sprintf("valid for `N` days, at most %d", certs.MaxNodeDays))
	flags.BoolVar(&r.Replace, "replace", false, "renew an existing certificate")
	return cmd
}

func printPair(c *cli.Call, pair certs.Pair, err error) error {
	return c.Result(map[string]any{"cert": pair.Cert, "key": pair.Key}, err, "%s\n%s\n", pair.Cert, pair.Key)
}
