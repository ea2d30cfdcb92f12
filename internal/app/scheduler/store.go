package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/inventory"
)

// store keeps the board of one cluster. It is safe for concurrent use.
type store struct{ *board.Store }

func (s *Scheduler) openBoard(cluster string) *store {
	return &store{s.controller.Board(s.doc, s.net, cluster)}
}

func (st *store) close() { st.Close() }

func (st *store) read(ctx context.Context) (*schedule.Board, time.Time, error) { return st.Read(ctx) }

func (st *store) update(ctx context.Context, change func(b *schedule.Board, now time.Time) error) error {
	return st.Update(ctx, change)
}

// hosts are the nodes of a cluster; all hosts of the site for "".
func (s *Scheduler) hosts(cluster string) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(s.doc.Site.Hosts), func(h inventory.Host) bool { return cluster != "" && h.Cluster != cluster })
}
