package auth

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func issuerCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "issuer",
		Short: "Trust OpenID Connect providers, and map their tokens to principals",
		Long: `The tokens of a trusted issuer work as bearer tokens, so people and jobs need no stored
secret. These commands need an admin of the cluster.`,
		Example: "  tiercel access issuer ls",
	}, setIssuerCommand(), listIssuersCommand(), deleteIssuerCommand())
}

func setIssuerCommand() *cli.Command {
	var r api.IssuerRequest
	var caFile, jwksFile string
	var mappings []string
	cmd := cli.Writes(cli.Client(&cli.Command{
		Use:   "set NAME",
		Short: "Trust an issuer, or replace its settings and mappings",
		Long: `A mapping is TENANT/PRINCIPAL:CLAIM=PATTERN,... and matches if all its claims do. Omit
TENANT for a principal that is bound to the cluster. The principal must exist. A bearer
token gets the principal of the first mapping that matches.

In a pattern, * is any text and ? one character. A slash selects a nested claim. An array
matches if an element does, and email only if it is verified.

Removing a mapping, an audience or a key ends all STS sessions of the issuer.`,
		Example: `  tiercel access issuer set corp --url https://id.example --client-id tiercel --map acme/ml:groups=ml
  tiercel access issuer set k8s --url https://k8s.example --audience tiercel --map acme/ml:kubernetes.io/namespace=ml`,
	}, func(c *cli.Call) (err error) {
		// The ID tokens of a sign-in have the client's id as their audience.
		if r.ClientID != "" && !slices.Contains(r.Audiences, r.ClientID) {
			r.Audiences = append(r.Audiences, r.ClientID)
		}
		if r.URL == "" || len(r.Audiences) == 0 || len(mappings) == 0 {
			return cli.Usagef("give --url, --audience or --client-id, and at least one --map")
		}
		for _, text := range mappings {
			m, err := parseMapping(text)
			if err != nil {
				return err
			}
			r.Mappings = append(r.Mappings, m)
		}
		if r.CAPEM, err = readFlagFile(c, "ca", caFile); err != nil {
			return err
		}
		if r.JWKS, err = readFlagFile(c, "jwks", jwksFile); err != nil {
			return err
		}
		issuer, err := c.Conn.SetIssuer(c.Context(), c.Arg(), r)
		return c.Show(issuer, err, func() { printIssuers(c, []api.Issuer{issuer}) })
	}))
	f := cmd.Flags()
	f.StringVar(&r.URL, "url", "", "the `URL` in the claim iss of its tokens")
	f.StringArrayVar(&r.Audiences, "audience", nil, "accept tokens for this `AUDIENCE`; repeatable")
	f.StringVar(&r.ClientID, "client-id", "", "the `ID` of a public client for sign-in; also an audience")
	f.StringArrayVar(&r.Scopes, "scope", nil, "request this `SCOPE` at sign-in; repeatable")
	f.StringVar(&caFile, "ca", "", "a PEM `FILE` with the issuer's CA, instead of the system's roots")
	f.StringVar(&jwksFile, "jwks", "", "a `FILE` with the issuer's public keys, instead of discovery; - for stdin")
	f.StringArrayVar(&mappings, "map", nil, "a `MAPPING` of claims to a principal; repeatable")
	return cmd
}

// readFlagFile returns "" if the flag was not given.
func readFlagFile(c *cli.Call, flag, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	if path == "-" {
		text, err := io.ReadAll(c.Stdin)
		return string(text), err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", cli.Usagef("--%s: %w", flag, err)
	}
	if len(text) == 0 {
		return "", cli.Usagef("--%s: %s is empty", flag, path)
	}
	return string(text), nil
}

func parseMapping(text string) (api.ClaimMapping, error) {
	target, conditions, _ := strings.Cut(text, ":")
	tenant, principal, _ := strings.Cut(target, "/")
	m := api.ClaimMapping{Tenant: tenant, Cluster: tenant == "", Principal: principal, Claims: map[string]string{}}
	for condition := range strings.SplitSeq(conditions, ",") {
		claim, pattern, _ := strings.Cut(condition, "=")
		if claim = strings.TrimSpace(claim); principal == "" || claim == "" || pattern == "" {
			return m, cli.Usagef("--map %q: write TENANT/PRINCIPAL:CLAIM=PATTERN, such as acme/reader:groups=ml", text)
		}
		if m.Claims[claim] != "" {
			return m, cli.Usagef("--map %q has the claim %s twice; give each alternative its own --map", text, claim)
		}
		m.Claims[claim] = pattern
	}
	return m, nil
}

func formatMapping(m api.ClaimMapping) string {
	var conditions []string
	for _, claim := range slices.Sorted(maps.Keys(m.Claims)) {
		conditions = append(conditions, claim+"="+m.Claims[claim])
	}
	return m.Tenant + "/" + m.Principal + ":" + strings.Join(conditions, ",")
}

func printIssuers(c *cli.Call, list []api.Issuer) {
	var warnings []string
	for row, issuer := range cli.Table(c, "NAME\tURL\tAUDIENCES\tSTATE\tMAPPINGS", list) {
		// Each mapping gets a row. Only the first one shows the issuer.
		cells := []any{issuer.Name, issuer.URL, strings.Join(issuer.Audiences, ","), issuer.State}
		for _, m := range issuer.Mappings {
			text := formatMapping(m)
			if m.Deleted {
				text += " (principal deleted)"
			}
			row(append(cells, text)...)
			cells = []any{"", "", "", ""}
		}
		if issuer.Problem != "" {
			warnings = append(warnings, fmt.Sprintf("the issuer %s is unreachable: %s", issuer.Name, issuer.Problem))
		}
		if issuer.ExpiresAt != nil {
			warnings = append(warnings, fmt.Sprintf("the issuer %s expires at %v, with the token that set it",
				issuer.Name, *issuer.ExpiresAt))
		}
	}
	cli.PrintWarnings(c, warnings)
}

func listIssuersCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:     "ls",
		Short:   "List issuers and their mappings",
		Long:    "Lists all issuers, and warns of those that the responding node cannot reach.",
		Example: "  tiercel access issuer ls",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Issuers(c.Context())
		return c.Show(list, err, func() { printIssuers(c, list.Issuers) })
	})
}

func deleteIssuerCommand() *cli.Command {
	return cli.Writes(cli.Client(&cli.Command{
		Use:     "rm NAME",
		Short:   "Stop trusting an issuer",
		Long:    "Deletes an issuer. Its tokens and STS sessions stop working within seconds. Its principals stay.",
		Example: "  tiercel access issuer rm corp",
	}, func(c *cli.Call) error {
		err := c.Conn.DeleteIssuer(c.Context(), c.Arg())
		return c.Result(map[string]any{"name": c.Arg(), "deleted": true}, err, "deleted the issuer %s\n", c.Arg())
	}))
}
