package spans

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"tiercel/messages"
)

var gateway, master = actor.NewPID("a", "node/gateway"), actor.NewPID("b", "node/master/coordinator")

func recorded() (*Tracer, *tracetest.SpanRecorder) {
	r := tracetest.NewSpanRecorder()
	return New(sdk.NewTracerProvider(sdk.WithSpanProcessor(r)).Tracer("test")), r
}

// commit returns a batch of two commands with a mark on one item.
func commit(item uint32) *messages.Commit {
	marks := []*messages.TraceMark{{TraceId: []byte{1}, SpanId: []byte{2}, Item: item}, {}}
	return &messages.Commit{
		Header:   &messages.Header{Traces: &messages.TraceMarks{Marks: marks}},
		Commands: []*messages.Command{{Proposal: 10, Session: 1, Sequence: 1}, {Proposal: 11, Session: 1, Sequence: 2}},
	}
}

func TestTracer_ASpanFollowsItsOwnItemOfABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, r := recorded()
		batch := commit(1)
		tracer.Receiving(master, gateway, batch)
		for i, command := range batch.Commands {
			propose := &messages.Propose{Header: &messages.Header{}, Commands: []*messages.Command{command}}
			tracer.Requesting(master, propose)
			assert.Len(t, propose.Header.Traces.GetMarks(), i)
			<-time.After(time.Second)
			outcomes := []*messages.CommitOutcome{{Proposal: command.Proposal}}
			tracer.Sending(master, gateway, &messages.CommitReply{Outcomes: outcomes})
			require.Len(t, r.Ended(), i, "only the outcome of the marked command ends the span")
		}
		s := r.Ended()[0]
		assert.Equal(t, "master Commit", s.Name())
		assert.Equal(t, 2*time.Second, s.EndTime().Sub(s.StartTime()))
		assert.Empty(t, tracer.byWork)
	})
}

func TestTracer_SpansWithoutAReplyAreBoundedAndEndAsErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, r := recorded()
		for item := range uint32(maxOpen + 10) {
			tracer.Receiving(master, gateway, commit(item))
		}
		<-time.After(replyTimeout + time.Second)
		require.Len(t, r.Ended(), maxOpen)
		assert.Equal(t, "no_reply", r.Ended()[0].Status().Description)
		assert.Zero(t, len(tracer.byRequest)+len(tracer.byWork)+int(tracer.open.Load()))
	})
}
