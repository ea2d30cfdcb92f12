package labkit

import (
	"context"
	"sync/atomic"

	"github.com/pxrun/pxrun/lab/machine"
)

// CountStarts counts how often a host starts a program from now on.
func (t *Target) CountStarts(host, program string) *atomic.Int64 {
	var count atomic.Int64
	t.Lab.Machine(host).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if p.Name() == program {
			count.Add(1)
		}
		return 0, false
	})
	return &count
}
