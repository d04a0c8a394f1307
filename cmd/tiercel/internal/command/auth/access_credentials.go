package auth

import (
	"cmp"
	"context"
	"iter"
	"math"
	"regexp"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/tokens"
)

// credentialKind has the differences between the commands for tokens and for keys.
type credentialKind struct {
	noun, title, prints string

	create func(*tiercel.Client, context.Context, api.CredentialRequest) (api.Credential, error)
	list   func(*tiercel.Client, context.Context, tiercel.Scope, string) iter.Seq2[api.Credential, error]
	revoke func(*tiercel.Client, context.Context, tiercel.Scope, string) error

	personal personalKind
}

var (
	clusterTokens = credentialKind{
		"token", "bearer tokens", "the token alone to standard output",
		(*tiercel.Client).CreateToken, (*tiercel.Client).Tokens, (*tiercel.Client).RevokeToken, personalTokens,
	}
	clusterKeys = credentialKind{
		"key", "S3 keys", "two lines that set environment variables in a shell",
		(*tiercel.Client).CreateKey, (*tiercel.Client).Keys, (*tiercel.Client).RevokeKey, personalKeys,
	}
)

const keyVariables = "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n"

func (k credentialKind) examples(lines ...string) string {
	start := "  tiercel access " + k.noun + " "
	return start + strings.Join(lines, "\n"+start)
}

func (k credentialKind) command() *cli.Command {
	return cli.Group(&cli.Command{
		Use:     k.noun,
		Short:   "Create, list and revoke the cluster's " + k.title,
		Long:    "The cluster stores these " + k.title + ", so they work on every node.",
		Example: k.examples("create trainer --tenant acme --grant read,write:/models/llm/", "ls", "revoke trainer"),
	}, k.createCommand(), k.listCommand(), k.revokeCommand())
}

func (k credentialKind) createCommand() *cli.Command {
	var rights rightsFlags
	var principal, expires string
	var pair pairFlags
	cmd := credentialCommand(&cli.Command{
		Use:   "create NAME",
		Short: "Create a " + k.noun + " and show it once",
		Long: "Creates a " + k.noun + ", and prints " + k.prints + `.
The secret cannot be shown again. Without --tenant and --cluster it is bound to your tenant,
or to the default tenant.

--role and --grant also create a principal of the same name. To rotate a credential, create
another with --principal, and then revoke the old one. For a personal credential they are
optional, and only narrow your rights.

` + rightsHelp,
		Example: k.examples("create laptop",
			"create trainer --tenant acme --grant read,write:/models/llm/ --expires 30d",
			"create trainer-2 --tenant acme --principal trainer", "create owner --tenant acme --role admin"),
	}, func(c *cli.Call, s tiercel.Scope, personal bool) error {
		if !rights.given() && principal == "" && !personal {
			return cli.Usagef("give the %s rights with --grant or --role, or an existing --principal; "+
				"--personal creates one for yourself", k.noun)
		}
		grants, err := rights.parseGrants()
		if err != nil {
			return err
		}
		r := api.CredentialRequest{
			Name: c.Arg(), Tenant: s.Tenant, Cluster: s.Cluster, Principal: principal, Role: rights.role,
			Grants: apiGrants(grants),
		}
		now := time.Now()
		at, err := parseExpiry(expires, now)
		if err != nil {
			return cli.Usagef("--expires: %w", err)
		}
		// The request takes a duration, in which 0 would select the default.
		if !at.IsZero() {
			r.ExpiresInSeconds = max(1, int64(math.Ceil(at.Sub(now).Seconds())))
		}
		if pair.given(c) {
			return pair.adopt(c, r)
		}
		made, err := k.createFor(c, r, personal)
		if err != nil || c.JSON {
			return c.Show(made, err, nil)
		}
		if !c.Quiet {
			what := "the " + k.noun + " " + made.Name + " of " + access.Binding(cli.Text(made.Tenant))
			if personal {
				what = "your personal " + k.noun + " " + made.Name
			}
			c.Notef("created %s (expires: %s); keep it, it is not shown again", what, formatExpiry(made.ExpiresAt))
		}
		// The response has either a token or, for an S3 key, a pair.
		if made.Token != "" {
			return c.Printf("%s\n", made.Token)
		}
		return c.Printf(keyVariables, made.AccessKey, made.SecretKey)
	})
	rights.addTo(cmd)
	if k.noun == clusterKeys.noun {
		pair.addTo(cmd)
	}
	cmd.Flags().StringVar(&principal, "principal", "", "`NAME` of its principal (default: its own name)")
	cmd.Flags().StringVar(&expires, "expires", "",
		expiresUsage+" (default: with your own token, or never; 30d if it is personal)")
	return cmd
}

func (k credentialKind) createFor(c *cli.Call, r api.CredentialRequest, personal bool) (api.Credential, error) {
	if !personal {
		return k.create(c.Conn, c.Context(), r)
	}
	return k.personal.create(c.Conn, c.Context(), api.PersonalRequest{
		Name: r.Name, Role: r.Role, Grants: r.Grants, ExpiresInSeconds: r.ExpiresInSeconds,
	})
}

func formatExpiry(at *api.Timestamp) string {
	if at == nil {
		return "never"
	}
	return at.Time().Format(time.RFC3339)
}

func (k credentialKind) listCommand() *cli.Command {
	return credentialCommand(&cli.Command{
		Use:   "ls [NAME]",
		Short: "List " + k.title + ", without their secrets",
		Long: "Lists the " + k.title + ` of all tenants that you manage. Those with the source "file" are in
the token file of the responding node.`,
		Example: k.examples("ls", "ls --tenant acme --output json"),
	}, func(c *cli.Call, s tiercel.Scope, personal bool) (err error) {
		var list []api.Credential
		if personal {
			list, err = k.personal.list(c, c.Arg())
		} else {
			list, err = cli.Collect(k.list(c.Conn, c.Context(), s, c.Arg()))
		}
		return c.Show(map[string]any{k.noun + "s": list}, err, func() {
			const header = "NAME\tBOUND TO\tPRINCIPAL\tSOURCE\tSTATE\tEXPIRES\tRIGHTS\tCREATED BY"
			for row, t := range cli.Table(c, header, list) {
				row(strings.TrimSpace(t.Name+" "+t.AccessKey), access.Binding(cli.Text(t.Tenant)), t.Principal,
					t.Source, t.State, formatExpiry(t.ExpiresAt), formatRights(t.Role, t.Grants),
					formatCreators(t.CreatedBy))
			}
		})
	})
}

func (k credentialKind) revokeCommand() *cli.Command {
	return credentialCommand(&cli.Command{
		Use: "revoke NAME", Aliases: []string{"rm"},
		Short: "Revoke a " + k.noun + " on all nodes",
		Long: "Nodes reject the " + k.noun + ` within seconds, and end its requests in flight. A node that is cut
off accepts it until its lease ends (access.lease_seconds). Other credentials of its
principal stay valid, except for the personal ones that were created with it. --tenant or
--cluster is needed only if the name is ambiguous.`,
		Example: k.examples("revoke trainer", "revoke trainer --tenant acme"),
	}, func(c *cli.Call, s tiercel.Scope, personal bool) error {
		result := map[string]any{"name": c.Arg(), "revoked": true}
		if personal {
			err := k.personal.revoke(c.Conn, c.Context(), c.Arg())
			return c.Result(result, err, "revoked your %s %s\n", k.noun, c.Arg())
		}
		if err := k.checkNotPersonal(c, s); err != nil {
			return err
		}
		// The listing only serves the warning below. It comes first, because callers may revoke their own token.
		named, err := cli.Collect(k.list(c.Conn, c.Context(), s, c.Arg()))
		if err != nil {
			return err
		}
		if err := k.revoke(c.Conn, c.Context(), s, c.Arg()); err != nil {
			return err
		}
		for _, t := range named {
			if t.Source == string(model.SourceFile) {
				c.Notef("warning: the node's token file also has a %s %s, which stays valid; see '%s "+
					"revoke --help'", k.noun, t.Name, tokens.Command(k.noun))
			}
		}
		return c.Result(result, nil, "revoked the %s %s\n", k.noun, c.Arg())
	})
}

func formatCreators(people []string) string { return cmp.Or(shown(strings.Join(people, " > ")), "-") }

// sessionKey matches what access.NewKey generates.
var sessionKey = regexp.MustCompile(`^TC[A-Z2-7]{18}$`)

func revokePersonCommand() *cli.Command {
	var dryRun bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "revoke PERSON",
		Short: "Revoke a person's credentials, and all that they have created",
		Long: `Revokes the tokens, keys, sign-ins and STS sessions of a person, and all credentials, issuers and
mappings that go back to them through any number of delegations. Try --dry-run first.

PERSON is a name from the column CREATED BY of 'tiercel access token ls': ISSUER:SUBJECT,
TENANT/PRINCIPAL, or /PRINCIPAL for the cluster. The access key of an STS session ends that session.
Also disable the person at their issuer, or remove them from the token file.`,
		Example: "  tiercel access revoke corp:alice@example.com --dry-run\n  tiercel access revoke acme/owner",
	}, func(c *cli.Call) error {
		r := api.RevokeRequest{Person: c.Arg(), Tenant: c.Options.Tenant, DryRun: dryRun}
		// A full name is ISSUER:SUBJECT or TENANT/PRINCIPAL. The only other form is the access key of an STS session.
		if !strings.ContainsAny(r.Person, ":/") && !sessionKey.MatchString(r.Person) {
			// The name is incomplete, so this only asks for suggestions, and an error just means that there are none.
			r.DryRun = true
			if found, _ := c.Conn.RevokePerson(c.Context(), r); len(found.Similar) > 0 {
				return cli.Usagef("name the person in full: %s", strings.Join(found.Similar, " or "))
			}
			return cli.Usagef("name the person in full, as ISSUER:%s or TENANT/%[1]s; "+
				"'tiercel access token ls' shows the names. To revoke a token, use 'tiercel access token revoke %[1]s'",
				r.Person)
		}
		done, err := c.Conn.RevokePerson(c.Context(), r)
		// Similar is set only if no stored credential goes back to the name. It has the people whom the user may mean.
		if err == nil && len(done.Similar) > 0 { // success would let the operator believe that they are out
			return model.Errorf(model.CodeNotFound, "revoke", "no stored credential goes back to %q; "+
				"did you mean %s? They are not revoked", r.Person, strings.Join(done.Similar, " or "))
		}
		if err == nil && len(done.Revoked) == 0 {
			c.Notef("warning: no stored credential goes back to %q; 'tiercel access token ls' shows the names",
				r.Person)
		}
		for _, principal := range done.Review {
			c.Notef("warning: they have given rights to the %s, which stays; check it", principal)
		}
		if len(done.WithoutAddress) > 0 {
			c.Notef("warning: sign-ins without a verified address have created credentials, which stay; if one "+
				"is the same person, revoke that name, too: %s", strings.Join(done.WithoutAddress, ", "))
		}
		outcome := "revoked "
		if dryRun {
			outcome = "would revoke "
		}
		lines := append([]string{"any sign-ins and sessions of " + r.Person}, done.Revoked...)
		return c.Result(done, err, "%s%s\n", outcome, strings.Join(lines, "\n"+outcome))
	})
	cli.Writes(cmd)
	cmd.Flags().Lookup("tenant").Usage = "only in this `TENANT` (default: all that you manage); also TIERCEL_TENANT"
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be revoked")
	return cmd
}

func resumeAccessCommand() *cli.Command {
	var all bool
	cmd := scopedCommand(&cli.Command{
		Use:   "resume [TYPE] [NAME]",
		Short: "Let credentials work again after a restore or a recovery",
		Long: `A restore or a recovery may lose revocations, so it suspends all credentials and issuers.
First repeat the revocations and the changes of principals that were lost; 'tiercel security audit'
lists them. Then resume the rest. TYPE is token, key, issuer or join-token.

Authenticate with the token file or a node's local token, which are never suspended.`,
		Example: `  tiercel access resume token trainer
  tiercel access resume --all --tenant acme
  tiercel access resume --all`,
	}, func(c *cli.Call, s tiercel.Scope) error {
		// Exactly one of --all and a NAME is needed. TYPE alone may narrow --all.
		if all == (len(c.Args) == 2) {
			return cli.Usagef("give either TYPE and NAME, or --all")
		}
		r := api.ResumeRequest{
			All: all, Kind: strings.ReplaceAll(c.Arg(), "-", "_"), Tenant: s.Tenant, Cluster: s.Cluster,
		}
		if !all {
			r.Name = c.Args[1]
		}
		done, err := c.Conn.ResumeAccess(c.Context(), r)
		return c.Result(done, err, "resumed %s\n", cli.Count(done.Resumed, cmp.Or(c.Arg(), "credential")))
	})
	cmd.Flags().BoolVar(&all, "all", false, "resume all that are suspended, or all of TYPE")
	return cmd
}
