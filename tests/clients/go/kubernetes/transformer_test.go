package kubernetes

import (
	"context"
	"sync/atomic"

	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
)

// transformer stands in for the API server's encryption layer. Its implementation can be replaced while the store is
// open.
type transformer struct {
	prefix  atomic.Pointer[storagetesting.PrefixTransformer]
	current atomic.Pointer[value.Transformer]
}

func (t *transformer) use(prefix *storagetesting.PrefixTransformer) {
	t.prefix.Store(prefix)
	t.set(prefix)
}

func (t *transformer) set(next value.Transformer) { t.current.Store(&next) }

func (t *transformer) TransformFromStorage(ctx context.Context, data []byte, dataContext value.Context) ([]byte, bool, error) {
	return (*t.current.Load()).TransformFromStorage(ctx, data, dataContext)
}

func (t *transformer) TransformToStorage(ctx context.Context, data []byte, dataContext value.Context) ([]byte, error) {
	return (*t.current.Load()).TransformToStorage(ctx, data, dataContext)
}

// UpdatePrefixTransformer replaces the transformer with a modified copy and returns a function that restores the
// original.
func (s *store) UpdatePrefixTransformer(modify storagetesting.PrefixTransformerModifier) func() {
	original := s.transformer.prefix.Load()
	changed := *original
	s.transformer.set(modify(&changed))
	return func() { s.transformer.set(original) }
}
