package rolling

import (
	"cmp"
	"encoding/json"
)

// MarshalJSON repeats Fix in an empty "override", where existing programs look for the way to continue.
func (b Block) MarshalJSON() ([]byte, error) {
	type plain Block
	b.Override = cmp.Or(b.Override, b.Fix)
	return json.Marshal(plain(b))
}
