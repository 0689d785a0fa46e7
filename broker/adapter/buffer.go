package adapter

import "github.com/yekbar-go/yekbar/broker"

// Fitting returns how many of the first messages of a buffer one call of Receive may
// return: at most limit, and no more once they have broker.ReceiveBytes. The last one may
// pass that size, so that a message of any size is delivered.
func Fitting[M any](buffer []M, limit int, size func(M) int) (n int) {
	most := min(limit, len(buffer))
	bytes := 0
	for n < most && bytes < broker.ReceiveBytes {
		bytes += size(buffer[n])
		n++
	}
	return n
}
