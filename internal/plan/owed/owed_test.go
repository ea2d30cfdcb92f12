package owed_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/owed"
	"github.com/stretchr/testify/assert"
)

func TestAWithdrawalCancelsOneDebt(t *testing.T) {
	debt := owed.Note{Token: "T", Step: "site/conf", Host: "a", At: "a", Item: "p"}
	other := debt
	other.Item = "q"
	withdrawal := debt.Withdrawal()
	assert.Equal(t, []owed.Note{other, withdrawal}, owed.WithoutWithdrawn([]owed.Note{other, debt, withdrawal}))
	assert.Equal(t, []owed.Note{debt, withdrawal}, owed.WithoutWithdrawn([]owed.Note{debt, debt, withdrawal}), "a retry has noted it again")
}
