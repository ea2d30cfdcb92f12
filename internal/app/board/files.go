package board

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// File is a value in a file beside the board. It is for state that older versions would drop from the board.
type File[T any] struct {
	Store *Store
	Name  string
}

const fileFormat = 1

type envelope[T any] struct {
	Format   int    `json:"format"`
	Revision string `json:"revision"`
	Value    T      `json:"value"`
}

// Read gives the zero value if there is no file.
func (f File[T]) Read(ctx context.Context) (T, error) {
	e, err := f.read(ctx)
	return e.Value, err
}

func (f File[T]) read(ctx context.Context) (envelope[T], error) {
	e := envelope[T]{Format: fileFormat}
	r, err := f.Store.Run(ctx, transport.Command{Script: boardScript, Argv: []string{f.Store.place, "", "", "", f.Name}})
	_, text, _ := bytes.Cut(r.Stdout, []byte("\n")) // after the clock
	if err != nil || len(text) == 0 {
		return e, err
	}
	dir := "/var/lib/pxrun"
	if f.Store.place == "cluster" {
		dir = "/etc/pve/priv"
	}
	switch err := json.Unmarshal(text, &e); {
	case e.Format != fileFormat:
		return e, fmt.Errorf("%s/%s has format %d: upgrade pxrun on this machine", dir, f.Name, e.Format)
	case err != nil:
		return e, fmt.Errorf("%s/%s is damaged (%w): remove it", dir, f.Name, err)
	}
	return e, nil
}

// Update is Store.Update for the file.
func (f File[T]) Update(ctx context.Context, change func(*T)) error {
	revision := rand.Text()
	for range maxConflicts {
		e, err := f.read(ctx)
		if err != nil || e.Revision == revision { // the write had succeeded, and its answer was lost
			return err
		}
		old := e.Revision
		e.Revision = revision
		before, err := json.Marshal(e)
		if err != nil {
			return err
		}
		change(&e.Value)
		text, err := json.Marshal(e)
		if err != nil || bytes.Equal(before, text) {
			return err
		}
		words := []string{f.Store.place, old, revision, strconv.Itoa(len(text)), f.Name}
		r, err := f.Store.Run(ctx, transport.Command{Script: boardScript, Argv: words, Stdin: text, Mutates: true})
		if err != nil || r.Exit != exitConflict {
			return err
		}
	}
	return fmt.Errorf("%s keeps changing; try again", f.Name)
}

// Run runs a short command on the host that answered last, or else on the first where it succeeds.
func (st *Store) Run(ctx context.Context, c transport.Command) (r transport.Result, err error) {
	err = st.inTurn(ctx, func() error {
		return st.anyHost(ctx, "run the command", func() (err error) {
			r, err = st.ask(ctx, c)
			return err
		})
	})
	return r, err
}
