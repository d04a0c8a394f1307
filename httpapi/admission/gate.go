package admission

import (
	"tiercel/cluster/model"
	"tiercel/internal/credit"
)

// Class is a kind of caller. Each class has its own request slots, so no class can starve another.
type Class int

// The classes, and the owners between which their slots are shared.
const (
	Tenant    Class = iota // requests about files, by tenant
	Operator               // requests about the cluster, by token
	Anonymous              // requests without verified credentials, by address
	classes
)

// String returns the name of the class in metrics.
func (c Class) String() string { return [classes]string{"tenant", "operator", "anonymous"}[c] }

// Claim says whose share a request counts against.
type Claim struct {
	Class Class
	Owner string
}

// Operators and anonymous callers each get an eighth as many slots as the tenants, and at least leastSlots.
const (
	smallShare = 8
	leastSlots = 8
)

// Gate holds the request slots of a node.
type Gate struct{ slots [classes]*credit.Pool }

// NewGate returns a gate with tenantSlots for all tenants together.
func NewGate(tenantSlots int) *Gate {
	small := int64(max(tenantSlots/smallShare, leastSlots))
	return &Gate{slots: [classes]*credit.Pool{
		Tenant: credit.NewPool(int64(tenantSlots)), Operator: credit.NewPool(small), Anonymous: credit.NewPool(small),
	}}
}

// Crowded reports whether more than two thirds of the tenants' slots are in use.
func (g *Gate) Crowded() bool {
	held, limit := g.slots[Tenant].Use()
	return 3*held > 2*limit
}

// enter takes a slot, or returns overloaded.
func (g *Gate) enter(c Claim) error {
	if g.slots[c.Class].Try(c.Owner, 1) {
		return nil
	}
	whose := [classes]string{"of this tenant", "with this token", "without credentials"}[c.Class]
	return model.Errorf(model.CodeOverloaded, "admit request",
		"too many requests %s are in flight on this node; try again", whose)
}

func (g *Gate) leave(c Claim) { g.slots[c.Class].Release(c.Owner, 1) }
