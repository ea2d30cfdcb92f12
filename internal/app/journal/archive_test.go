package journal_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestOldOutputGoesAndSummariesStay(t *testing.T) {
	s := newStore(t)
	s.Policy = journal.Policy{Count: 2, Age: 48 * time.Hour}
	run := func(more ...event.Body) *journal.Run {
		r := create(t, s)
		emit(t, r, "a", append(more, event.Output{Stream: "stdout", Line: "hello"}, event.RunDone{Status: event.Failed})...)
		require.NoError(t, r.Close())
		require.FileExists(t, filepath.Join(r.Dir(), "hosts", "a.log"))
		return r
	}
	pending, archived, stripped := run(registered("a/m")), run(), run()
	s.Now = (&clock{s.Now().AddDate(0, 0, 3)}).now
	young := run()

	require.DirExists(t, filepath.Join(pending.Dir(), "hosts"))
	require.NoDirExists(t, filepath.Join(stripped.Dir(), "hosts"))
	require.NoDirExists(t, filepath.Join(s.Dir, "archive", "runs", archived.ID(), "hosts"))
	for r, removed := range map[*journal.Run]bool{pending: false, archived: true, stripped: true, young: false} {
		id, err := s.Find(r.ID()[16:])
		require.NoError(t, err)
		record, err := s.Load(id)
		require.NoError(t, err)
		require.Equal(t, event.Failed, record.History.Status)
		require.Equal(t, removed, record.OutputRemoved)
	}
	listed, err := s.Newest(3)
	require.NoError(t, err)
	require.Len(t, listed, 3)
	require.Equal(t, archived.ID(), listed[2].ID)

	_, _, err = s.Resume(archived.ID())
	require.ErrorContains(t, err, "is archived")
	again, _, err := s.Resume(stripped.ID())
	require.NoError(t, err)
	require.NoError(t, again.Close())
}

// BenchmarkStart starts a run beside 10,000 old ones: archived, or still to be.
func BenchmarkStart(b *testing.B) {
	for _, folder := range []string{"archive/runs", "runs"} {
		b.Run(folder, func(b *testing.B) {
			s := &journal.Store{Dir: b.TempDir()}
			for i := range uint64(10000) {
				dir := filepath.Join(s.Dir, folder, ulid.MustNew(i, nil).String())
				require.NoError(b, os.MkdirAll(dir, 0o700))
				require.NoError(b, os.WriteFile(filepath.Join(dir, "meta.json"), []byte(`{"command":"apply","ended":{"status":"ok"}}`), 0o600))
			}
			for b.Loop() {
				r, err := s.Create(journal.Meta{})
				require.NoError(b, err)
				_, err = s.Pending()
				require.NoError(b, err)
				require.NoError(b, r.Close())
			}
		})
	}
}
