package readiness_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/stretchr/testify/require"
)

func TestPassingProblemsAndConsequencesAreNoObstacles(t *testing.T) {
	refused := module.Refusals{{Problem: "guest:vm100"}, {Problem: "busy:pve1:vzdump"}, {Problem: "reachable:pve2"}}
	require.Equal(t, refused[:1], readiness.Lasting(refused[:2]))
	require.Equal(t, refused[2:], readiness.Lasting(refused))
}
