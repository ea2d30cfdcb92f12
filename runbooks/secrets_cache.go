package runbooks

import (
	"context"
	"fmt"
	"sync"
)

// KeptSecrets caches secrets across the loads of one command, so that a secret's command runs once and a passphrase is
// asked for once. The zero value is ready, and is safe for concurrent use.
type KeptSecrets struct {
	mu    sync.Mutex
	reads map[string]cachedSecret
}

type cachedSecret struct {
	raw []byte
	err error
	// asked means that a passphrase prompt was available for this read.
	asked bool
}

// read caches r.read. A read that failed without a prompt is retried if r has one. A nil receiver caches nothing.
func (k *KeptSecrets) read(ctx context.Context, r secretReader, source string, words []string, identity string) ([]byte, error) {
	if k == nil {
		return r.read(ctx, source, words, identity)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	key := fmt.Sprintf("%q %q %q %q", r.dir, source, words, identity)
	got, ok := k.reads[key]
	retryWithPrompt := got.err != nil && !got.asked && r.prompt != nil
	if !ok || retryWithPrompt {
		got.raw, got.err = r.read(ctx, source, words, identity)
		got.asked = r.prompt != nil
		if k.reads == nil {
			k.reads = map[string]cachedSecret{}
		}
		k.reads[key] = got
	}
	return got.raw, got.err
}
