package credit

import (
	"context"
	"strings"
)

const ownerSeparator = "\x00"

// Owner returns the name under which a principal uses a part of its tenant's share of a Pool or a Rate. Without a
// principal, it is that of the tenant.
func Owner(tenant, principal string) string {
	if principal == "" {
		return tenant
	}
	return tenant + ownerSeparator + principal
}

// TenantOf returns the tenant of an owner.
func TenantOf(owner string) string {
	tenant, _, _ := strings.Cut(owner, ownerSeparator)
	return tenant
}

type principalKey struct{}

// WithPrincipal returns a context whose work counts against the limits of a principal (docs/resources.md). With an
// empty name, it counts against none.
func WithPrincipal(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, principalKey{}, name)
}

// WithOwner is WithPrincipal for the principal of an owner.
func WithOwner(ctx context.Context, owner string) context.Context {
	_, principal, _ := strings.Cut(owner, ownerSeparator)
	return WithPrincipal(ctx, principal)
}

// PrincipalOf returns the principal of a context, or "".
func PrincipalOf(ctx context.Context) string {
	name, _ := ctx.Value(principalKey{}).(string)
	return name
}

// OwnerOf is Owner for the principal of a context.
func OwnerOf(ctx context.Context, tenant string) string { return Owner(tenant, PrincipalOf(ctx)) }
