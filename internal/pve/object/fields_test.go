package object_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/stretchr/testify/require"
)

func TestTheFieldsOfATypeAreInspectedOnce(t *testing.T) {
	type args struct {
		ID string `hcl:"id" pve:"poolid,key"`
	}
	require.Zero(t, testing.AllocsPerRun(1, func() { object.FieldsOf[args]() }))
	require.Equal(t, "poolid", object.FieldsOf[args]()[0].Name)
}
