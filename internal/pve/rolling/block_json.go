package rolling

import (
	"cmp"
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

// MarshalJSON repeats Fix in an empty "override", where existing programs look for the way to continue.
func (b Block) MarshalJSON() ([]byte, error) {
	type plain Block
	b.Override = cmp.Or(b.overrides(), permit.Text(b.Fix))
	b.Problem = b.Name()
	return json.Marshal(plain(b))
}
