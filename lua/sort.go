package lua

import lua "github.com/yuin/gopher-lua"

// quicksort chooses its pivots as Lua 5.1 does, so that items which compare equal end in the same order. An inconsistent
// comparison, such as <=, is no error.
func quicksort(items []lua.LValue, less func(a, b lua.LValue) bool) {
	for len(items) > 1 {
		orderSamples(items, less)
		if len(items) <= 3 {
			return
		}
		pivot := partition(items, less)
		shorter, longer := items[:pivot], items[pivot+1:]
		if len(shorter) >= len(longer) {
			shorter, longer = longer, shorter
		}
		quicksort(shorter, less)
		items = longer
	}
}

// orderSamples orders the first, the middle and the last item.
func orderSamples(items []lua.LValue, less func(a, b lua.LValue) bool) {
	first, middle, last := &items[0], &items[(len(items)-1)/2], &items[len(items)-1]
	if less(*last, *first) {
		*first, *last = *last, *first
	}
	switch {
	case middle == first:
	case less(*middle, *first):
		*first, *middle = *middle, *first
	case less(*last, *middle):
		*middle, *last = *last, *middle
	}
}

// partition moves the middle item to its final index, which it returns, with no greater item before it and no smaller behind.
func partition(items []lua.LValue, less func(a, b lua.LValue) bool) int {
	swap := func(i, j int) { items[i], items[j] = items[j], items[i] }
	pivot := len(items) - 2
	swap((len(items)-1)/2, pivot)
	for low, high := 1, pivot-1; ; low, high = low+1, high-1 {
		for less(items[low], items[pivot]) && low < pivot {
			low++
		}
		for less(items[pivot], items[high]) && high > 0 {
			high--
		}
		if high < low {
			swap(low, pivot)
			return low
		}
		swap(low, high)
	}
}
