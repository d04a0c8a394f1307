package sim

import (
	"log/slog"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/eventstream"
	"github.com/asynkron/protoactor-go/extensions"
	cmap "github.com/orcaman/concurrent-map"
)

// pattern is the template for all simulated actor systems. NewActorSystem costs milliseconds and megabytes, mostly for
// a registry of 1024 concurrent maps, so newSystem copies this one and gives the copy a small registry.
var pattern = sync.OnceValue(func() *actor.ActorSystem {
	return actor.NewActorSystem(
		actor.WithDeadLetterThrottleInterval(365*24*time.Hour),
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }),
	)
})

// newSystem makes an actor system that shares no mutable state with another.
func newSystem(address string, incarnation uint64, resolve actor.AddressResolver) *actor.ActorSystem {
	system := *pattern()
	system.ID = address
	system.ProcessRegistry = &actor.ProcessRegistryValue{
		ActorSystem: &system,
		Address:     address,
		LocalPIDs:   &actor.SliceMap{LocalPIDs: []cmap.ConcurrentMap{cmap.New()}},
		// Generated names must differ from those of earlier incarnations.
		SequenceID: incarnation << 32,
	}
	system.ProcessRegistry.RegisterAddressResolver(resolve)
	system.Root = actor.NewRootContext(&system, actor.EmptyMessageHeader)
	system.Guardians = actor.NewGuardians(&system)
	system.EventStream = eventstream.NewEventStream()
	system.Extensions = extensions.NewExtensions()
	system.DeadLetter = actor.NewDeadLetter(&system)
	return &system
}
