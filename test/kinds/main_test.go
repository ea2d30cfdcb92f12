//go:build !e2e

package kinds_test

import (
	"flag"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
)

func TestMain(m *testing.M) {
	flag.Parse()
	benchmarks := flag.Lookup("test.bench").Value.String() != ""
	if *realNodeLogin == "" && !benchmarks {
		labkit.HidePrograms()
	}
	m.Run()
}
