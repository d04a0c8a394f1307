package access

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// maxCreatorBytes limits the names in a credential, and so the depth of delegation. No name is ever dropped.
	maxCreatorBytes = 1 << 10

	revocationsName = "revocations"
	// keepRevocations exceeds MaxSession, and the lifetime of usual JWTs.
	keepRevocations = 30 * 24 * time.Hour
	// revocationSkew is how far the clock of an issuer or of another node may be ahead.
	revocationSkew = time.Minute
)

// Person names the holder of a credential: ISSUER:SUBJECT after a sign-in, and otherwise TENANT/PRINCIPAL, followed by
// :CREDENTIAL if that has another name. The name of an issuer has no slash, so neither form can pass for the other.
func Person(who *model.Principal) string {
	switch {
	case who.Source == model.SourceIssuer:
		return who.Credential + ":" + who.Subject
	case who.Credential == "" || who.Credential == who.Name:
		return who.Tenant + "/" + who.Name
	}
	return who.Tenant + "/" + who.Name + ":" + who.Credential
}

// ContainsPerson reports whether a person is in a list. An ISSUER or a TENANT/PRINCIPAL stands for all of its holders.
// A principal can contain colons. So can a subject, which stands only for itself.
func ContainsPerson(people []string, person string) bool {
	first, _, hasColon := strings.Cut(person, ":")
	// person is a group if it is a bare ISSUER, or begins with TENANT/. Otherwise it is ISSUER:SUBJECT.
	isGroup := !hasColon || strings.Contains(first, "/")
	return slices.ContainsFunc(people, func(name string) bool {
		rest, found := strings.CutPrefix(name, person)
		return found && (rest == "" || (isGroup && rest[0] == ':'))
	})
}

// lineage returns the creators of a credential, followed by its holder.
func lineage(who *model.Principal) []string { return append(slices.Clip(who.CreatedBy), Person(who)) }

// stableName is Person, but names a sign-in by its claim sub.
func stableName(who *model.Principal) string {
	if who.Source == model.SourceIssuer {
		return who.Credential + ":" + who.SignIn.Sub
	}
	return Person(who)
}

// revocableNames returns all names whose revocation ends a credential.
func revocableNames(who *model.Principal) []string { return append(lineage(who), stableName(who)) }

// creators returns what a stored credential, principal or mapping records about the caller who creates it. That is the
// lineage, in which the stable name of a sign-in precedes its address. So a revocation finds the row by either.
func (d *Delegator) creators() []string {
	names := slices.Clip(d.who.CreatedBy)
	if stable := stableName(d.who); stable != Person(d.who) {
		names = append(names, stable)
	}
	return append(names, Person(d.who))
}

// Union returns a, followed by the names of b that it lacks.
func Union(a, b []string) []string {
	for _, name := range b {
		if !slices.Contains(a, name) {
			a = append(slices.Clip(a), name)
		}
	}
	return a
}

// checkDepth returns permission_denied if a new credential of the caller could not name all its creators.
func (d *Delegator) checkDepth() error {
	if len(strings.Join(d.creators(), ", ")) > maxCreatorBytes {
		return model.Errorf(model.CodePermissionDenied, opDelegate,
			"your credential was delegated too often to create another; use one that has fewer creators")
	}
	return nil
}

// checkRevoked returns unauthenticated if one of the people behind a JWT or a session was revoked after its issue.
func (t *Table) checkRevoked(tenant string, people []string, issuedUnixMs int64) error {
	// The row without a tenant has the revocations that apply to all tenants.
	for _, owner := range [...]string{"", tenant} {
		row := t.Row(messages.AccessKind_ACCESS_REVOCATIONS, owner, revocationsName)
		for _, r := range row.GetRevocations().GetEntries() {
			if issuedUnixMs < r.IssuedBeforeUnixMs && ContainsPerson(people, r.Person) {
				return unauthenticated("an admin has revoked the credentials of %q", r.Person)
			}
		}
	}
	return nil
}

// EndSessions plans to end the current sign-ins and STS sessions that go back to a person. The tenant "" means all.
func (d *Delegator) EndSessions(tenant, person string, now time.Time) (*messages.ChangeAccess, error) {
	row := cmp.Or(proto.CloneOf(d.table.Row(messages.AccessKind_ACCESS_REVOCATIONS, tenant, revocationsName)),
		&messages.AccessRow{Tenant: tenant, Name: revocationsName})
	entries := slices.DeleteFunc(row.GetRevocations().GetEntries(), func(r *messages.Revocation) bool {
		return r.Person == person || r.IssuedBeforeUnixMs < now.Add(-keepRevocations).UnixMilli()
	})
	added := &messages.Revocation{Person: person, IssuedBeforeUnixMs: now.Add(revocationSkew).UnixMilli()}
	row.Kind = &messages.AccessRow_Revocations{Revocations: &messages.RevocationsRow{Entries: append(entries, added)}}
	change := d.Change()
	change.Put = append(change.Put, row)
	// The row belongs to no principal, so control demands all rights of an admin of the tenant.
	return change, d.control(change, row)
}

// Revoke plans to delete the tokens and keys of a person, and all credentials, issuers and mappings that go back to
// them. The tenant "" means all, and the cluster. A row that a change puts is an issuer without those mappings. It
// fails unless the caller controls all of them, and keeps their own credential. aliases are the person's names.
func (d *Delegator) Revoke(tenant string, aliases ...string) (changes []*messages.ChangeAccess, err error) {
	named := func(people ...string) bool {
		return slices.ContainsFunc(aliases, func(person string) bool { return ContainsPerson(people, person) })
	}
	// This is no real principal. The call demands all rights of an admin of the tenant.
	if err := d.Covers(&model.Principal{Name: aliases[0], Tenant: tenant, Role: model.RoleAdmin}); err != nil {
		return nil, err
	}
	// The id is 0 for the local token and for a token file. Those have no row that the revocation could remove.
	if d.who.CredentialID != 0 && named(revocableNames(d.who)...) {
		return nil, model.Errorf(model.CodeConflict, opDelegate,
			"your own credential goes back to %q; use another, such as a node's local token", aliases[0])
	}
	rows := d.rowsOf(tenant,
		messages.AccessKind_ACCESS_JOIN_TOKEN, messages.AccessKind_ACCESS_TOKEN, messages.AccessKind_ACCESS_KEY)
	// The person can delete a personal credential at any time, and so make the change that has it fail. Those rows
	// therefore get separate changes, after the ones that end their origin.
	var personal []*messages.ChangeAccess
	for _, row := range rows {
		holder := &model.Principal{Tenant: row.Tenant, Name: OwnerName(row), Credential: row.Name}
		if !named(Person(holder), creatorOf(row)) && !named(row.CreatedBy...) {
			continue
		}
		// The change does not require the principal, or the person could prevent it by changing that again and again.
		if err := d.control(&messages.ChangeAccess{}, row); err != nil {
			return nil, err
		}
		into := &changes
		if row.Personal != nil {
			into = &personal
		}
		change := d.batch(into)
		change.Delete = append(change.Delete, row)
	}
	for _, row := range d.rowsOf(tenant, messages.AccessKind_ACCESS_ISSUER) {
		change := d.Change()
		narrowed := proto.CloneOf(row)
		issuer := narrowed.GetIssuer()
		issuer.Mappings = slices.DeleteFunc(issuer.Mappings, func(m *messages.ClaimMapping) bool {
			return named(row.CreatedBy...) || named(m.CreatedBy...)
		})
		// An issuer that has lost no mapping needs no change, and one that has lost all is deleted.
		switch len(issuer.Mappings) {
		case len(row.GetIssuer().Mappings):
			continue
		case 0:
			change.Delete = append(change.Delete, row)
		default: // it keeps its id, and so the sessions of its other mappings
			change.Put = append(change.Put, narrowed)
		}
		changes = append(changes, change)
	}
	return append(changes, personal...), nil
}

// Aliases returns a person, followed by the other names that personal credentials show them to have. Somebody who has
// signed in with an email address is also ISSUER:SUB, whatever address they had earlier. The tenant "" means all.
func (d *Delegator) Aliases(tenant, person string) []string {
	names := []string{person}
	for _, row := range d.rowsOf(tenant, messages.AccessKind_ACCESS_TOKEN, messages.AccessKind_ACCESS_KEY) {
		if o := row.GetPersonal().GetOrigin(); o.GetIssuer() != "" && o.Issuer+":"+o.Subject == person {
			names = Union(names, []string{creatorOf(row)})
		}
	}
	return names
}

// maxSimilar limits the results of Similar and WithoutAddress.
const maxSimilar = 10

// Similar returns the people whom the caller may have meant with a name that no credential goes back to. Those have the
// same subject or principal, ignoring case, but another issuer or tenant. The tenant "" means all.
func (d *Delegator) Similar(tenant, person string) (similar []string) {
	revocations := d.table.Row(messages.AccessKind_ACCESS_REVOCATIONS, tenant, revocationsName).GetRevocations()
	isRepeated := func(r *messages.Revocation) bool { return r.Person == person }
	if slices.ContainsFunc(revocations.GetEntries(), isRepeated) { // the first request may have removed all
		return nil
	}
	meant := shortName(person)
	for _, row := range d.rowsOf(tenant, messages.AccessKind_ACCESS_TOKEN, messages.AccessKind_ACCESS_KEY) {
		for _, name := range append([]string{row.Tenant + "/" + OwnerName(row), creatorOf(row)}, row.CreatedBy...) {
			if name != "" && strings.EqualFold(shortName(name), meant) {
				similar = append(similar, name)
			}
		}
	}
	// Somebody who has only signed in has no row. Offer each issuer for an address, unless the name has a valid one.
	issuers := d.rowsOf(tenant, messages.AccessKind_ACCESS_ISSUER)
	isNamed := func(issuer *messages.AccessRow) bool { return strings.HasPrefix(person, issuer.Name+":") }
	if len(similar) == 0 && strings.Contains(meant, "@") && !slices.ContainsFunc(issuers, isNamed) {
		for _, issuer := range issuers {
			similar = append(similar, issuer.Name+":"+meant)
		}
	}
	slices.Sort(similar)
	similar = slices.DeleteFunc(slices.Compact(similar), func(name string) bool { return name == person })
	return similar[:min(len(similar), maxSimilar)]
}

// WithoutAddress returns the people of an issuer who have created a credential in a sign-in without a verified email
// address, if person is an address at that issuer. Revoking the address misses them, although one may be that person.
func (d *Delegator) WithoutAddress(tenant, person string) (people []string) {
	issuer, address, _ := strings.Cut(person, ":")
	if strings.Contains(issuer, "/") || !strings.Contains(address, "@") {
		return nil
	}
	isAddress := func(name string) bool { return strings.HasPrefix(name, issuer+":") && strings.Contains(name, "@") }
	for _, row := range d.rowsOf(tenant, messages.AccessKind_ACCESS_TOKEN, messages.AccessKind_ACCESS_KEY) {
		for i, name := range row.CreatedBy {
			// A sign-in with an address is recorded as ISSUER:SUB followed by ISSUER:ADDRESS; see creators.
			hasAddress := isAddress(name) || (i+1 < len(row.CreatedBy) && isAddress(row.CreatedBy[i+1]))
			if strings.HasPrefix(name, issuer+":") && !hasAddress {
				people = append(people, name)
			}
		}
	}
	slices.Sort(people)
	people = slices.Compact(people)
	return people[:min(len(people), maxSimilar)]
}

// shortName returns a person without their issuer or tenant.
func shortName(person string) string { return person[strings.IndexAny(person, ":/")+1:] }

// WidenedBy returns the explicit principals whose rights a person has set or added to. The tenant "" means all.
func (d *Delegator) WidenedBy(tenant, person string) []*messages.AccessRow {
	return slices.DeleteFunc(d.rowsOf(tenant, messages.AccessKind_ACCESS_PRINCIPAL), func(r *messages.AccessRow) bool {
		return r.GetPrincipal().Implicit || !ContainsPerson(r.CreatedBy, person)
	})
}

// rowsOf returns a new slice with the rows of a tenant, or with "" those of all tenants and the cluster.
func (d *Delegator) rowsOf(tenant string, kinds ...messages.AccessKind) (rows []*messages.AccessRow) {
	for _, kind := range kinds {
		if tenant == "" {
			rows = append(rows, d.table.Rows(kind)...)
		} else {
			rows = append(rows, d.table.TenantRows(kind, tenant)...)
		}
	}
	return rows
}
