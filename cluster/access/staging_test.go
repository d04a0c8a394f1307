package access

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestStaging_EachPersonOfAPrincipalIsAnotherOwner(t *testing.T) {
	via := func(id uint64, credential, subject string) *model.Principal {
		return &model.Principal{Name: "p", Role: model.RoleReadWrite, ID: id, Credential: credential, Subject: subject}
	}
	owners := [][]*model.Principal{
		{via(1, "token", ""), via(1, "key", ""), via(1, "key", "session:ann")},
		{via(1, "idp", "ann")}, {via(1, "idp", "bob")}, {via(1, "other-idp", "ann")},
		{via(2, "token", "")}, // the name was used again
	}
	for i, owner := range owners {
		for j, callers := range owners {
			for _, who := range callers {
				may := func(op *Operation, guests ...string) bool {
					area := model.StagingAddress("/m/", 1, StagingWriters(owner[0], guests))
					return Decide(&Request{Who: who, Actions: op.Actions, Like: &op.Like, Path: area}).Allowed
				}
				assert.Equal(t, []bool{i == j, i == j, i == j, true, true},
					[]bool{may(Write), may(Write, "q"), may(Stage, "*"), may(Write, "q", "p"), may(Write, "*")})
			}
		}
	}
}

func TestStaging_AdmitsReadersAndLetsItsOwnerResumeWithOnlyTheActionWrite(t *testing.T) {
	writer, reader := ann(model.ActionWrite), ann(model.ActionRead)
	admin := &model.Principal{Role: model.RoleAdmin}
	own, private := model.StagingAddress("/m/", 1, StagingOwner(writer)), model.PrivateStaging("/m/", 1)
	foreign := model.StagingAddress("/m/", 1, model.StagingWriter("bob"))
	for name, c := range map[string]struct {
		who  *model.Principal
		op   *Operation
		area string
		want bool
	}{
		"the owner lists":                {writer, List, own, true},
		"the owner describes":            {writer, Describe, own, true},
		"the owner deletes":              {writer, Delete, own, true},
		"the owner reads content":        {writer, Read, own, false},
		"the owner has lost write":       {reader, Delete, own, false},
		"another writer lists":           {writer, List, foreign, false},
		"a reader reads":                 {reader, Read, foreign, true},
		"an admin reads a private area":  {admin, Read, private, false},
		"an admin discards":              {admin, Stage, foreign, true},
		"an unsigned request for a file": {nil, Write, foreign, false},
	} {
		r := &Request{Who: c.who, Actions: c.op.Actions, Like: &c.op.Like, Path: c.area + "f"}
		assert.Equal(t, c.want, Decide(r).Allowed, name)
	}
}
