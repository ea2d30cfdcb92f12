package output

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// overviewGather is how long lines are held back to be sorted and aligned.
const overviewGather = 2 * time.Second

// Overview shows clusters, one line each.
type Overview struct {
	Look    report.Look
	Secrets *secret.Redactor
	width   int // of the longest name so far
}

// Lines sorts the clusters and makes their lines, aligned with those that it made before.
func (o *Overview) Lines(clusters []report.Cluster) string {
	slices.SortFunc(clusters, func(x, y report.Cluster) int { return cmp.Compare(x.Name(), y.Name()) })
	for _, c := range clusters {
		o.width = max(o.width, len([]rune(c.Name())))
	}
	var text strings.Builder
	for _, c := range clusters {
		if c.Err != nil { // before its white space is changed
			c.Err = errors.New(o.Secrets.Redact(c.Err.Error()))
		}
		text.WriteString(o.Look.ClusterLine(c, o.width) + "\n")
	}
	return o.Secrets.Redact(text.String())
}

// Stream writes the clusters that answer promptly together, and each slow one when it is ready. It returns when
// read has returned.
func (o *Overview) Stream(out io.Writer, read func(ready func(report.Cluster))) error {
	var held []report.Cluster
	var writeErr error
	ready := make(chan report.Cluster)
	go func() {
		defer close(ready)
		read(func(c report.Cluster) { ready <- c })
	}()
	gather := time.After(overviewGather)
	for open := true; open; {
		select {
		case <-gather:
			gather = nil
		case status, ok := <-ready:
			if open = ok; ok {
				held = append(held, status)
			}
		}
		if (gather == nil || !open) && writeErr == nil {
			_, writeErr = io.WriteString(out, o.Lines(held))
			held = nil
		}
	}
	return writeErr
}
