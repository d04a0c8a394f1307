package sweep

import (
	"context"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/messages"
)

// mode is a way in which a call fails.
type mode struct {
	name    string
	code    model.Code
	applied bool // the call takes effect
	repeats bool // its retries fail, too
	outage  bool // all later calls are rejected, so nothing cleans up
	basic   bool // see operation.costly
}

var modes = []mode{
	{name: "is rejected", code: model.CodeNoMaster},
	{name: "always times out", code: model.CodeDeadlineExceeded, repeats: true, basic: true},
	{name: "loses its reply", code: model.CodeDeadlineExceeded, applied: true},
	{name: "has an unknown outcome", code: model.CodeOutcomeUnknown, applied: true, basic: true},
	{name: "begins an outage", code: model.CodeOutcomeUnknown, applied: true, outage: true},
}

// call identifies a call by its content.
type call struct {
	label string
	nth   int // among those with this label, from 1
}

// reads matches the labels of calls that have no effect, so that failing them afterwards would add nothing.
var reads = regexp.MustCompile(`^(List|Query|Stat|ClusterStatus|Read\w+)\(`)

// fault is the failure of one call. The zero value fails none.
type fault struct {
	call
	mode
}

func (f fault) String() string { return fmt.Sprintf("call %d of [%s] %s", f.nth, f.label, f.name) }

// injector is an edge.Asker that records calls, and fails one.
type injector struct {
	cluster edge.Asker

	mu     sync.Mutex
	fault  fault
	fired  bool
	counts map[string]int
	calls  []call
}

// arm begins a new recording. It returns the calls of the previous one, and whether its fault has occurred.
func (in *injector) arm(f fault) (calls []call, fired bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	calls, fired = in.calls, in.fired
	in.fault, in.fired, in.counts, in.calls = f, false, map[string]int{}, nil
	return calls, fired
}

// next counts a call, and returns how it fails. A mode without a code means that it does not.
func (in *injector) next(label string) mode {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.counts[label]++
	c, f := call{label, in.counts[label]}, in.fault
	in.calls = append(in.calls, c)
	switch {
	case c == f.call, in.fired && f.repeats && label == f.label:
		in.fired = true
		return f.mode
	case in.fired && f.outage:
		return mode{code: model.CodeNoMaster}
	}
	return mode{applied: true}
}

func (in *injector) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (reply proto.Message, err error) {
	label := labelOf(msg.ProtoReflect())
	// Virtual time passes only while all goroutines wait, so this delay gives concurrent calls a fixed order. It never
	// ends if the caller holds a mutex for which another goroutine waits.
	time.Sleep(time.Duration(1 + crc32.ChecksumIEEE([]byte(label))%10_000))
	m := in.next(label)
	if m.applied {
		reply, err = in.cluster.Ask(ctx, to, msg)
	}
	if m.code != "" {
		return nil, model.Errorf(m.code, "ask", "injected failure")
	}
	return reply, err
}

// varying matches the ids, hashes and directories that differ between two runs of an operation.
var varying = regexp.MustCompile(`run\d+|[\w=]{12,}`)

// labelOf returns the type of a message, with its texts and enumerations.
func labelOf(m protoreflect.Message) string {
	var words []string
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.IsList(), field.IsMap(), field.Name() == "header", field.Name() == "tenant",
			field.Name() == "idempotency_key":
		case field.Kind() == protoreflect.StringKind:
			words = append(words, varying.ReplaceAllString(v.String(), "*"))
		case field.Kind() == protoreflect.EnumKind:
			words = append(words, string(field.Enum().Values().ByNumber(v.Enum()).Name()))
		case field.Kind() == protoreflect.MessageKind:
			words = append(words, labelOf(v.Message()))
		}
		return true
	})
	slices.Sort(words)
	return fmt.Sprintf("%s(%s)", m.Descriptor().Name(), strings.Join(words, " "))
}
