package adapter

import "github.com/yekbar-go/yekbar/broker"

// Fitting returns how many of the first messages of a buffer one call of Receive may
// return: at most limit, and no more once they have broker.ReceiveBytes.
func Fitting[M any](buffer []M, limit int, size func(M) int) (n int) {
	for bytes := 0; n < min(limit, len(buffer)) && bytes < broker.ReceiveBytes; n++ {
		bytes += size(buffer[n])
	}
	return n
}
