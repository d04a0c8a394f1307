package edge

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// outdated is a gateway whose node was cut off: it knows /a, which was deleted since.
// Questions that wait for a master are answered by the truth.
type outdated struct {
	mu    sync.Mutex
	wrote []proto.Message
	// replaced is how often the source is found at another version when the copy commits.
	replaced int
	exists   bool               // /a does, in truth
	reply    *messages.PutReply // to every Put, if not nil
}

func (o *outdated) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	row := &messages.FileRow{Version: 5, Tier: 1}
	missing := &messages.Error{Code: string(model.CodeNotFound)}
	truth := msg.GetHeader().GetCheckedOnly()
	switch m := msg.(type) {
	case *messages.OpenUpload:
		return &messages.OpenUploadReply{Upload: 1}, nil
	case *messages.UploadPart:
		o.wrote = append(o.wrote, m)
		return &messages.UploadPartReply{BodyHeld: true}, nil
	case *messages.FinishUpload:
		return &messages.PutReply{Result: &messages.CommandResult{Version: 9}, Row: row}, nil
	case *messages.Stat:
		if m.Path == "/gone" && !truth {
			return &messages.StatReply{Row: row, Unchecked: true}, nil
		}
		if m.Path != "/a" || (truth && !o.exists) {
			return &messages.StatReply{Error: missing}, nil
		}
		return &messages.StatReply{Row: row, Unchecked: !truth}, nil
	case *messages.Query:
		return &messages.QueryReply{}, nil
	case *messages.List:
		if truth && !o.exists {
			return &messages.ListReply{}, nil
		}
		return &messages.ListReply{Files: []*messages.ListedFile{{Path: "/a", Row: row}}, Unchecked: !truth}, nil
	case *messages.ClusterStatus:
		return &messages.ClusterStatusReply{Unchecked: true}, nil
	case *messages.Put:
		o.wrote = append(o.wrote, m)
		if o.reply != nil {
			return proto.CloneOf(o.reply), nil
		}
		if o.replaced > 0 {
			o.replaced--
			return &messages.PutReply{Error: &messages.Error{
				Code: string(model.CodeConflict), Details: map[string]string{model.DetailReason: "source_changed"},
			}}, nil
		}
		return &messages.PutReply{Result: &messages.CommandResult{Version: 9}, Row: row}, nil
	}
	return nil, model.Errorf(model.CodeInternal, "ask", "%T is not expected", msg)
}

func (o *outdated) client() *Client {
	return New(Config{
		Asker: o, Gateway: actor.NewPID("here", "gateway"), Node: "n-edge", StepTimeout: time.Minute,
		BodyCredit: 64 << 20,
	})
}

func TestCopyAndRetier_DoNotBringBackWhatAnOutdatedNodeStillKnows(t *testing.T) {
	o := &outdated{}
	c := o.client()
	_, err := c.Copy(t.Context(), "default", "/a", "/b", false)
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err), "%v", err)
	_, err = c.Retier(t.Context(), &model.RetierRequest{Tenant: "default", Path: "/a", Tier: model.TierImportant})
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err), "%v", err)
	done, err := c.Retier(t.Context(), &model.RetierRequest{Tenant: "default", Prefix: "/", Tier: model.TierImportant})
	require.NoError(t, err)
	assert.Equal(t, &model.RetierResult{}, done)
	assert.Empty(t, o.wrote)
}

func TestCopy_IsOfTheVersionThatTheSourceHasWhenTheCopyAppears(t *testing.T) {
	o := &outdated{exists: true, replaced: 2}
	_, err := o.client().Copy(t.Context(), "default", "/a", "/b", false)
	require.NoError(t, err)
	require.Len(t, o.wrote, 3, "read again each time its source had been replaced")
	assert.Equal(t, &messages.Conditions{MustNotExist: true, Source: "/a", SourceVersion: 5},
		o.wrote[0].(*messages.Put).File.Conditions)

	o.replaced = maxCopies
	_, err = o.client().Copy(t.Context(), "default", "/a", "/b", false)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err), "%v", err)
}

func TestPut_ThatWasStoredBeforeIsNotCalledReplacedOnTheWordOfAnOutdatedNode(t *testing.T) {
	o := &outdated{
		exists: true, reply: &messages.PutReply{
			Row: &messages.FileRow{Version: 7}, Result: &messages.CommandResult{Version: 7}, Earlier: true,
		},
	}
	reply, err := o.client().Put(t.Context(), &model.PutRequest{
		Tenant: "default", Path: "/a", Size: 3, Body: strings.NewReader("abc"), IdempotencyKey: "k",
	})
	require.NoError(t, err)
	assert.Equal(t, "unknown", reply.Placement, "this node knows an older version, and nobody was asked for the newest")
}

// The gateway may still be sending the body of a put that it has answered.
func TestPut_ABodyThatIsStillOnItsWayIsNotWrittenOver(t *testing.T) {
	o := &outdated{reply: &messages.PutReply{
		Row: &messages.FileRow{Version: 7}, Result: &messages.CommandResult{Version: 7}, BodyHeld: true,
	}}
	c := o.client()
	for range 20 {
		_, err := c.Put(t.Context(), &model.PutRequest{
			Tenant: "default", Path: "/a", Size: 3, Body: strings.NewReader("abc"),
		})
		require.NoError(t, err)
		_, err = c.Put(t.Context(), &model.PutRequest{
			Tenant: "default", Path: "/b", Size: 3, Body: strings.NewReader("xyz"),
		})
		require.NoError(t, err)
	}
	for i, m := range o.wrote {
		assert.Equal(t, []string{"abc", "xyz"}[i%2], string(m.(*messages.Put).Body))
	}
}

func TestPut_APartThatIsStillOnItsWayIsNotWrittenOver(t *testing.T) {
	o := &outdated{}
	c := o.client()
	body := bytes.Repeat([]byte("a"), model.MaxExtentBytes+1)
	for letter := byte('a'); letter < 'e'; letter++ {
		for i := range body {
			body[i] = letter
		}
		_, err := c.Put(t.Context(), &model.PutRequest{
			Tenant: "default", Path: "/a", Size: int64(len(body)), Body: bytes.NewReader(body),
		})
		require.NoError(t, err)
	}
	require.Len(t, o.wrote, 4*6)
	for i, m := range o.wrote {
		sent := m.(*messages.UploadPart).Body
		assert.Equal(t, len(sent), bytes.Count(sent, []byte{"abcd"[i/6]}), "part %d", i)
	}
}

func TestCopy_ATargetThatOnlyAnOutdatedNodeStillKnowsIsNoObstacle(t *testing.T) {
	o := &outdated{exists: true}
	_, err := o.client().Copy(t.Context(), "default", "/a", "/gone", false)
	require.NoError(t, err)
	assert.Len(t, o.wrote, 1)
}
