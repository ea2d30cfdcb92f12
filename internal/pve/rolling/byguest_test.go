package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/stretchr/testify/require"
)

func TestAGuestIsRefusedOnce(t *testing.T) {
	const shutdown = `guests = { "105" = "shutdown" }`
	mount := func(name string) Block { return Block{Saw: name, stayBy: Shutdown} }
	device := func(name string) Block {
		return Block{Saw: name, stayBy: Shutdown, Override: permit.List("ignore_options", name)}
	}
	for _, c := range []struct {
		blocks []Block
		want   []string
	}{
		{[]Block{mount("a"), mount("b")}, []string{"a; b: " + shutdown}},
		{[]Block{device("a"), mount("b")}, []string{"a; b: " + shutdown}},
		{[]Block{device("a"), device("b")}, []string{"a; b: " + shutdown + `, or ignore_options = ["a", "b"]`}},
		{[]Block{mount("a"), {Saw: "no shutdown helps"}}, []string{"a: " + shutdown, "no shutdown helps: "}},
	} {
		l := leaving{plan: Plan{ID: 105, Guest: "ct 105"}}
		for _, b := range c.blocks {
			l.block(b)
		}
		got := lists.Map(ByGuest(l.plan.Blocks), func(b Block) string { return b.Saw + ": " + b.Override.String() })
		require.Equal(t, c.want, got)
	}
	require.Len(t, ByGuest([]Block{{Guest: "ct 105"}, {Guest: "ct 106"}, {}, {}}), 4)
}
