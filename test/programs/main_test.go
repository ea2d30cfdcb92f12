package programs_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
)

func TestMain(m *testing.M) {
	labkit.HidePrograms()
	m.Run()
}
