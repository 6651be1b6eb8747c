package catalog

// pagedList is an append-only list that grows by one page at a time. Unlike a slice it leaves no garbage when it grows, and its elements do
// not move. The first index is 1, so that 0 can mean none.
type pagedList[T any] struct {
	pages  []*[pageLength]T
	length int32
}

const pageLength = 256

func (l *pagedList[T]) add(value T) (index int32) {
	if l.length%pageLength == 0 {
		l.pages = append(l.pages, new([pageLength]T))
	}
	l.length++
	*l.at(l.length) = value
	return l.length
}

func (l *pagedList[T]) at(index int32) *T {
	i := uint32(index - 1)
	return &l.pages[i/pageLength][i%pageLength]
}
