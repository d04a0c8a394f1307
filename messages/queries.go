package messages

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
)

// QueryFor is a kind of Query whose result has the type R.
type QueryFor[R any] interface {
	proto.Message
	resultOf(*QueryReply) R
}

func (*VersioningQuery) resultOf(r *QueryReply) *VersioningRules    { return r.Versioning }
func (*LifecycleQuery) resultOf(r *QueryReply) *LifecyclePage       { return r.Lifecycle }
func (*EffectQuery) resultOf(r *QueryReply) *EffectPage             { return r.Effect }
func (*DueMovesQuery) resultOf(r *QueryReply) *DueMovesPage         { return r.DueMoves }
func (*EncodingQuery) resultOf(r *QueryReply) *EncodingRules        { return r.Encoding }
func (*EncodingPreviewQuery) resultOf(r *QueryReply) *EncodingRules { return r.Encoding }
func (*RecordsQuery) resultOf(r *QueryReply) *RecordsPage           { return r.Records }
func (*AccessQuery) resultOf(r *QueryReply) *AccessPage             { return r.Access }
func (*BucketsQuery) resultOf(r *QueryReply) *BucketsPage           { return r.Buckets }
func (*UploadsQuery) resultOf(r *QueryReply) *UploadsPage           { return r.Uploads }
func (*PartsQuery) resultOf(r *QueryReply) *PartsPage               { return r.Parts }
func (*UploadLeaseQuery) resultOf(r *QueryReply) *UploadLeaseRow    { return r.UploadLease }
func (*StagingsQuery) resultOf(r *QueryReply) *StagingsPage         { return r.Stagings }
func (*ReleaseQuery) resultOf(r *QueryReply) *Release               { return r.Release }
func (*ReleasesQuery) resultOf(r *QueryReply) *ReleasesPage         { return r.Releases }
func (*CurrentReleasesQuery) resultOf(r *QueryReply) *ReleasesPage  { return r.Releases }
func (*ReleaseRowsQuery) resultOf(r *QueryReply) *ReleaseRowsPage   { return r.ReleaseRows }
func (*XetEntriesQuery) resultOf(r *QueryReply) *XetEntriesPage     { return r.XetEntries }
func (*HeldFilesQuery) resultOf(r *QueryReply) *HeldFilesPage       { return r.HeldFiles }
func (*AuditOutboxQuery) resultOf(r *QueryReply) *AuditOutboxPage   { return r.AuditOutbox }
func (*RenamedQuery) resultOf(r *QueryReply) *ListedFile            { return r.Renamed }
func (*ChangesQuery) resultOf(r *QueryReply) *ChangesPage           { return r.Changes }
func (*FeedsQuery) resultOf(r *QueryReply) *FeedsPage               { return r.Feeds }
func (*ImageQuery) resultOf(r *QueryReply) *FoundImage              { return r.Image }
func (*RepositoryQuery) resultOf(r *QueryReply) *RepositoryPage     { return r.Repository }
func (*PendingImagesQuery) resultOf(r *QueryReply) *PendingImagesPage {
	return r.PendingImages
}
func (*SubscriptionsQuery) resultOf(r *QueryReply) *SubscriptionsPage {
	return r.Subscriptions
}
func (*ReleaseDirectoriesQuery) resultOf(r *QueryReply) *ReleaseDirectories {
	return r.ReleaseDirectories
}

// Querier answers queries. It returns the error of a reply as its own.
type Querier interface {
	Query(ctx context.Context, q *Query) (*QueryReply, error)
}

// QueryFunc is a Querier that does not block, such as the method Query of a catalog.
type QueryFunc func(*Query) *QueryReply

// Query implements Querier.
func (f QueryFunc) Query(_ context.Context, q *Query) (*QueryReply, error) {
	reply := f(q)
	return reply, reply.Error.Err("query")
}

// Ask returns the result of a query as a quorum sees it, or nil and an error. It waits for a master.
// Some kinds cover all tenants, and ignore tenant.
func Ask[R any](ctx context.Context, from Querier, tenant string, kind QueryFor[R]) (none R, _ error) {
	q := NewQuery(tenant, kind)
	// Without this, a node that has no master may answer from its own catalog, which can be out of date.
	q.Header.CheckedOnly = true
	reply, err := from.Query(ctx, q)
	if err != nil {
		return none, err
	}
	return kind.resultOf(reply), nil
}

// Page is the result of a query that has the field `after`.
type Page interface {
	proto.Message
	GetNext() string
}

// AskPages is Ask for one page after the other. It calls visit for each.
func AskPages[P Page](ctx context.Context, from Querier, tenant string, kind QueryFor[P], visit func(P)) error {
	for {
		page, err := Ask(ctx, from, tenant, kind)
		if err != nil {
			return err
		}
		visit(page)
		if page.GetNext() == "" {
			return nil
		}
		kind = proto.CloneOf(kind) // a message never changes after it was sent
		m := kind.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("after"), protoreflect.ValueOfString(page.GetNext()))
	}
}

// AskAll returns the entries of all pages of a query in one page, whose `next` has no meaning, or nil and an error.
func AskAll[P Page](ctx context.Context, from Querier, tenant string, kind QueryFor[P]) (none P, _ error) {
	// none is a nil pointer, and only provides the type. Merge appends the lists of each page.
	all := none.ProtoReflect().New().Interface().(P)
	if err := AskPages(ctx, from, tenant, kind, func(page P) { proto.Merge(all, page) }); err != nil {
		return none, err
	}
	return all, nil
}

// queryKind is a field of Query.kind.
type queryKind struct {
	field  protoreflect.FieldDescriptor
	traits *QueryTraits
}

// queryKinds returns the kinds by their message type.
var queryKinds = sync.OnceValue(func() map[protoreflect.MessageDescriptor]queryKind {
	all := map[protoreflect.MessageDescriptor]queryKind{}
	fields := (*Query)(nil).ProtoReflect().Descriptor().Oneofs().Get(0).Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		all[f.Message()] = queryKind{f, proto.GetExtension(f.Options(), E_Query).(*QueryTraits)}
	}
	return all
})

// NewQuery returns a query of a kind. Unlike with Ask, its reply may be unchecked while there is no master.
func NewQuery[R any](tenant string, kind QueryFor[R]) *Query {
	q := &Query{Header: &Header{}, Tenant: tenant}
	m := kind.ProtoReflect()
	q.ProtoReflect().Set(queryKinds()[m.Descriptor()].field, protoreflect.ValueOfMessage(m))
	return q
}

// kind returns the message in q.Kind, which must be set.
func (q *Query) kind() protoreflect.Message {
	m := q.ProtoReflect()
	return m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message()
}

// Traits returns the traits of the query's kind, or nil if it has none. q may be nil.
func (q *Query) Traits() *QueryTraits {
	if q.GetKind() == nil {
		return nil
	}
	return queryKinds()[q.kind().Descriptor()].traits
}

// Check returns an error unless the query has a kind, and its tenant and prefix are well-formed.
func (q *Query) Check() error {
	if q.Kind == nil {
		return model.Errorf(model.CodeInvalidArgument, "query", "the query is of no known kind")
	}
	if q.Traits().GetAllTenants() {
		return nil
	}
	if err := model.CheckTenant(q.Tenant); err != nil {
		return err
	}
	switch kind := q.kind().Interface().(type) {
	case interface{ GetPrefix() string }:
		return model.CheckStoredPrefix(kind.GetPrefix())
	case interface{ GetDirectory() string }:
		return model.CheckStoredPrefix(kind.GetDirectory())
	case interface{ GetNamePrefix() string }:
		// A name is a path without the leading slash.
		return model.CheckStoredPrefix("/" + kind.GetNamePrefix())
	}
	return nil
}
