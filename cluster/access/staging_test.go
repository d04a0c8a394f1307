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
