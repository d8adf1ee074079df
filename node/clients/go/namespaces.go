package taskstore

import (
	"context"
	"iter"

	v1 "taskstore.dev/go/internal/v1"
)

// ListedNamespace is a namespace in a listing.
type ListedNamespace struct {
	Namespace string
	Memory    NamespaceUsage
	Storage   NamespaceUsage
	// Finished tasks and error texts. They count against neither limit, and are evicted when the store needs space.
	HistoryBytes uint64
}

// NamespaceUsage is a namespace's use of memory or storage.
type NamespaceUsage struct {
	UsedBytes uint64
	// The namespace's quota, or its share of the store's budget if that is less.
	LimitBytes uint64
	// Cause and remedy, if the namespace is at this limit. Otherwise empty.
	FullMessage string
}

// Namespaces lists the namespaces in which the caller may read something. An error ends the sequence.
func (s *Store) Namespaces(ctx context.Context) iter.Seq2[ListedNamespace, error] {
	return s.paginate(ctx, namespacesPath, nil, func(page *v1.ListNamespacesResponse) ([]ListedNamespace, string) {
		return readAll(page.Namespaces, readListedNamespace), page.NextPageToken
	})
}

func readListedNamespace(w *v1.ListedNamespace) ListedNamespace {
	return ListedNamespace{w.Namespace, readNamespaceUsage(w.Memory), readNamespaceUsage(w.Storage), w.HistoryBytes}
}

func readNamespaceUsage(w *v1.NamespaceUsage) NamespaceUsage {
	if w == nil {
		return NamespaceUsage{}
	}
	return NamespaceUsage{w.UsedBytes, w.LimitBytes, w.FullMessage}
}
