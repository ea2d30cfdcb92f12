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

func TestTheArchiveOfANewStateFolderIsBounded(t *testing.T) {
	s := newStore(t)
	s.Policy = journal.Policy{Count: 2, Age: time.Hour}
	pending := create(t, s)
	emit(t, pending, "a", registered("a/m"), event.RunDone{Status: event.Failed})
	require.NoError(t, pending.Close())
	for i := range uint64(1100) {
		require.NoError(t, os.MkdirAll(filepath.Join(s.Dir, "archive", "runs", ulid.MustNew(i, nil).String()), 0o700))
	}
	recent := runDaily(t, s, 6)

	ids, err := s.IDs()
	require.NoError(t, err)
	require.Len(t, ids, 1000+2+1)
	require.Subset(t, ids, append(recent, pending.ID()))
}

func TestStoredArchiveLimit(t *testing.T) {
	const noFile = "" // the state folder of an earlier version
	for text, kept := range map[string]int{"2\n": 3, noFile: 6, "0\n": 6, "2 GB\n": 6} {
		s := newStore(t)
		s.Policy = journal.Policy{Count: 1, Age: time.Hour}
		file := filepath.Join(s.Dir, "archive-limit")
		require.NoError(t, os.MkdirAll(filepath.Join(s.Dir, "runs"), 0o700))
		all := runDaily(t, s, 1)
		require.NoFileExists(t, file)
		if text != noFile {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		}
		all = append(all, runDaily(t, s, 5)...)

		ids, err := s.IDs()
		require.NoError(t, err)
		require.Equal(t, all[len(all)-kept:], ids, text)
	}
}

func runDaily(t *testing.T, s *journal.Store, days int) (ids []string) {
	t.Helper()
	for range days {
		s.Now = (&clock{s.Now().AddDate(0, 0, 1)}).now
		r := create(t, s)
		emit(t, r, "a", event.RunDone{Status: event.Failed})
		require.NoError(t, r.Close())
		ids = append(ids, r.ID())
	}
	return ids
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
