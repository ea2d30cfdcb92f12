package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
)

type eventKinds []string

func (k *eventKinds) Handle(_ context.Context, e event.Event) error {
	*k = append(*k, e.Body.Kind()+" "+e.Host)
	return nil
}

func (*eventKinds) Close() error { return nil }

func TestOnlyASlowUndoIsReportedAsAWait(t *testing.T) {
	for takes, want := range map[time.Duration]eventKinds{time.Second: nil, time.Minute: {"waiting a", "waited a"}} {
		synctest.Test(t, func(t *testing.T) {
			var got eventKinds
			e := New(Config{Bus: event.NewBus(event.BusConfig{Sinks: []event.Sink{&got}})})
			end := e.reportSlowUndo(t.Context(), "drain", event.UndoDone{About: "a"})
			<-time.After(takes)
			end()
			<-time.After(time.Hour)
			assert.Equal(t, want, got)
		})
	}
}
