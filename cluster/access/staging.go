package access

import (
	"strconv"
	"strings"

	"tiercel/cluster/model"
)

// StagingOwner returns the caller as the owner of a staging area. The tokens and keys of a principal are one owner.
// Each subject that an issuer maps to it is another one, together with that subject's personal credentials.
func StagingOwner(who *model.Principal) model.StagingWriters {
	identity := []string{who.Tenant, who.Name, strconv.FormatUint(who.ID, 10)}
	// A session's name is chosen freely by its caller, so it does not make a separate owner.
	if who.Subject != "" && !strings.HasPrefix(who.Subject, chosenSubject) {
		issuer := who.Credential
		if who.Personal != nil {
			issuer = who.Personal.Issuer
		}
		identity = append(identity, issuer, who.Subject)
	}
	return model.StagingWriter(identity...)
}

// StagingWriters returns the writers of an area that who opens. guests are names of principals, or "*" for all.
func StagingWriters(who *model.Principal, guests []string) model.StagingWriters {
	writers := StagingOwner(who)
	for _, name := range guests {
		if name == "*" {
			writers += model.AnyWriter
		} else {
			writers += model.StagingWriter(name)
		}
	}
	return writers
}

// OwnsStaging reports whether a path is in a staging area of who, which may be nil.
func OwnsStaging(who *model.Principal, path string) bool {
	owner := model.WritersOf(path).Owner()
	return owner != "" && who != nil && owner.Include(StagingOwner(who))
}

// stagingAllows reports whether the staging area of the request's path admits the request. Grants and policies apply in
// addition. Not even an admin writes to the area of somebody else.
func (r *Request) stagingAllows() bool {
	switch {
	// The operation Stage on the address of an area discards it.
	case r.Like == &Stage.Like:
		return OwnsStaging(r.Who, r.Path) || Holds(r.Who, model.ActionAdmin)
	// Only the server uses such an area, for an unfinished push or fetch.
	case model.InPrivateStaging(r.Path):
		return false
	// The area does not restrict reading; the grants on the destination decide that.
	case r.Actions&^model.ActionRead == 0 || OwnsStaging(r.Who, r.Path):
		return true
	}
	return r.Who != nil && model.WritersOf(r.Path).Include(model.StagingWriter(r.Who.Name))
}

// resumesStaging reports whether an owner lists, describes or deletes its staged files. That needs only the action
// write, so that every publisher can resume an upload.
func (r *Request) resumesStaging() bool {
	return (r.Like == &List.Like || r.Like == &Describe.Like || r.Like == &Delete.Like) && OwnsStaging(r.Who, r.Path) &&
		r.Who.Granted(r.judgedPath())&model.ActionWrite != 0
}
