package messages

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
)

func TestOperatorRequests_CanBeCarriedAndRefused(t *testing.T) {
	assert.Greater(t, len(operators().requests), 15)
	assert.NotNil(t, OperatorRequestOf(&ChangeQuota{}), "quotas.pb.go is initialized after operators.go")
	for name, r := range operators().requests {
		m, err := protoregistry.GlobalTypes.FindMessageByName(name)
		require.NoError(t, err)
		request, headed := m.New().Interface().(Headed)
		require.True(t, headed, "%s needs a field header", name)
		assert.Equal(t, r, OperatorRequestOf(request))
		assert.NotNil(t, WithHeader(request).GetHeader())
		assert.NotEmpty(t, r.Does, "%s: say what it does, for errors", name)

		refusal := r.Refusal(&Header{Request: 7}, &Error{Code: "conflict"})
		assert.EqualValues(t, 7, refusal.GetHeader().GetRequest(), "%s", name)
		assert.Equal(t, "conflict", refusal.GetError().GetCode(), "%s", name)
		assert.True(t, IsOperatorReply(refusal))
		assert.False(t, IsOperatorReply(request))
	}
	assert.Nil(t, OperatorRequestOf(&Heartbeat{}))
	assert.False(t, IsOperatorReply(&HeartbeatAck{}))
	kept := &ListJobs{Header: &Header{Request: 3}}
	assert.True(t, proto.Equal(&ListJobs{Header: &Header{Request: 3}}, WithHeader(kept)))
}
