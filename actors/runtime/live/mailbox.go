package live

import (
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
)

// mailbox wraps protoactor's mailbox and holds messages back until the actor has started. Protoactor registers an
// actor's name before its mailbox has a dispatcher. A send in that window would panic and leave the mailbox marked as
// running, so the actor would never receive a message.
type mailbox struct {
	actor.Mailbox
	open atomic.Bool

	mu           sync.Mutex
	system, user []any // messages that arrived before the start
}

func newMailbox() actor.Mailbox { return &mailbox{Mailbox: actor.Unbounded()()} }

// PostUserMessage implements actor.Mailbox.
func (m *mailbox) PostUserMessage(message any) {
	if m.open.Load() || !m.keep(&m.user, message) {
		m.Mailbox.PostUserMessage(message)
	}
}

// PostSystemMessage implements actor.Mailbox. Started is never held back: the spawner posts it once the mailbox is
// ready, and it must come first.
func (m *mailbox) PostSystemMessage(message any) {
	if _, started := message.(*actor.Started); started || m.open.Load() || !m.keep(&m.system, message) {
		m.Mailbox.PostSystemMessage(message)
	}
}

// keep holds a message back. It returns false if the mailbox has opened meanwhile.
func (m *mailbox) keep(in *[]any, message any) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open.Load() {
		return false
	}
	*in = append(*in, message)
	return true
}

// Start implements actor.Mailbox. It posts the held messages in order.
func (m *mailbox) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Mailbox.Start()
	for _, message := range m.system {
		m.Mailbox.PostSystemMessage(message)
	}
	for _, message := range m.user {
		m.Mailbox.PostUserMessage(message)
	}
	m.system = nil
	m.user = nil
	m.open.Store(true)
}
