package followup_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/stretchr/testify/assert"
)

func TestAWithdrawalCancelsOneChange(t *testing.T) {
	change := followup.Note{Token: "T", Step: "site/conf", Host: "a", Machine: "a", Item: "p"}
	other := change
	other.Item = "q"
	withdrawal := change.Withdrawal()
	assert.Equal(t, []followup.Note{other, withdrawal}, followup.WithoutWithdrawn([]followup.Note{other, change, withdrawal}))
	assert.Equal(t, []followup.Note{change, withdrawal}, followup.WithoutWithdrawn([]followup.Note{change, change, withdrawal}), "a retry has noted it again")
}
