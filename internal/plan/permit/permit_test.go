package permit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPermissionIsWrittenAsHCL(t *testing.T) {
	for want, p := range map[string]Permission{
		`force = true`:                      Set("force", true),
		`min_free = 12`:                     Set("min_free", int64(12)),
		`except = [100, 101]`:               List("except", 100, 101),
		`allow = ["a\"b", "$${c} %%{d}"]`:   List("allow", `a"b`, "${c} %{d}"),
		`guests = { "2" = "a", "1" = "b" }`: Map("guests", "2", "a", Entry{"1", "b"}),
		`a lower mtu in the task`:           Attribute("mtu").After("a lower ").Then(" in the task"),
		`a = 1, or b = 2`:                   Join(", or ", Permission{}, Set("a", 1), Text(""), Set("b", 2)),
	} {
		require.Equal(t, want, p.String())
	}
}

func TestSettingsKeepTheirPlaces(t *testing.T) {
	p := Join(" or ", Set("a", "x").After("b = 1: "), Map("c", "k", "y").Then("!"))
	require.Equal(t, []Setting{
		{Attribute: "a", Value: `"x"`, Word: "x", From: 7, To: 14},
		{Attribute: "c", Value: `{ "k" = "y" }`, Word: "y", From: 18, To: 35, Instead: true},
	}, p.Settings())
}
