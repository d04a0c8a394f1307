package credentials

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const (
	maxPersonBytes = 512
	// revokeRounds limits how often a revocation looks for credentials that were created while it ran.
	revokeRounds = 32
)

// revocation is one request to revoke a person.
type revocation struct {
	c      *request.Call
	scope  scope    // without a tenant: all
	people []string // the person, and their aliases
	done   api.Revoked
}

// Revoke answers POST /access/revoke. A request that has failed part way can be repeated.
func Revoke(c *request.Call) error {
	f := c.ReadObject("person", "tenant", "dry_run")
	r := &revocation{c: c, scope: bodyScope(c, f), done: api.Revoked{Revoked: []string{}, Review: []string{}}}
	person := f.Text("person")
	dryRun := f.Flag("dry_run")
	f.Require(person != "" && len(person) <= maxPersonBytes, `give a "person", as "created_by" shows it`)
	if f.Err != nil {
		return f.Err
	}
	v, err := openForChange(c, r.scope)
	if err != nil {
		return err
	}
	// An admin of the cluster who names no tenant revokes the person in all of them, which "" means from here on.
	if v.allTenants {
		r.scope.tenant = ""
	}
	// Somebody who signs in with an email address is also known as ISSUER:SUB.
	r.people = v.Aliases(r.scope.tenant, person)
	changes, err := v.Revoke(r.scope.tenant, r.people...)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		// Nothing goes back to this name, so suggest those that the caller may have meant.
		r.done.Similar = v.Similar(r.scope.tenant, person)
	}
	// The response also names what the revocation leaves: people who signed in without a verified address, one of whom
	// may be this person, and principals whose rights the person has set or widened.
	r.done.WithoutAddress = v.WithoutAddress(r.scope.tenant, person)
	for _, row := range v.WidenedBy(r.scope.tenant, person) {
		r.done.Review = append(r.done.Review, describe(row))
	}
	if dryRun {
		c.AuditRoutine = true
		r.note(changes...)
		return c.AnswerValue(r.done)
	}
	// Sign-ins end first, so that they create nothing more. A full table can reject that, but not the deletions.
	for _, name := range r.people {
		sessionsErr := commit(c, r.scope, func(v *view) (*messages.ChangeAccess, error) {
			return v.EndSessions(r.scope.tenant, name, time.Now())
		})
		err = cmp.Or(err, sessionsErr)
	}
	err = cmp.Or(r.deleteAll(), err)
	// This route is exempt from the allowance of audit records. A request that deletes nothing can be repeated without
	// limit, so beyond the allowance its record is only routine, and cannot push changes out of the log.
	c.AuditRoutine = len(changes) == 0 && c.AdmitChange() != nil
	c.AuditDetail = fmt.Sprintf("revoked %q and %d entries: %s", person, len(r.done.Revoked),
		strings.Join(r.done.Revoked, ", "))
	if err != nil {
		return err
	}
	return c.AnswerValue(r.done)
}

// deleteAll returns nil once a fresh table has nothing that goes back to the person.
func (r *revocation) deleteAll() error {
	for range revokeRounds {
		v, err := openView(r.c, r.scope)
		if err != nil {
			return err
		}
		changes, err := v.Revoke(r.scope.tenant, r.people...)
		if len(changes) == 0 {
			return err
		}
		for _, change := range changes {
			switch err := r.c.Env.Config.Access.Change(r.c.Context(), change); {
			case err == nil:
				r.note(change)
			// After a conflict or not_found, the table has changed, and the next round plans again.
			case model.CodeOf(err) != model.CodeConflict && model.CodeOf(err) != model.CodeNotFound:
				return err
			}
		}
	}
	return model.Errorf(model.CodeOverloaded, op, "the credentials of %q keep changing; repeat this request",
		r.people[0])
}

func (r *revocation) note(changes ...*messages.ChangeAccess) {
	for _, change := range changes {
		for _, row := range change.Delete {
			r.done.Revoked = append(r.done.Revoked, describe(row))
		}
		// A revocation puts only issuers, without the mappings that go back to the person.
		for _, row := range change.Put {
			r.done.Revoked = append(r.done.Revoked, "mappings of "+describe(row))
		}
	}
}

func describe(row *messages.AccessRow) string {
	return access.KindName(row) + " " + row.Tenant + "/" + row.Name
}
