// Package abilities finds the optional interfaces of a broker's source, delivery or publisher. A
// worker or a relay calls [OfSource], [OfDelivery] or [OfPublisher] once, and gives each of its parts
// the interface that the part needs.
//
// Each ability comes from the outermost wrapper that has it, as with [yekbar.Find].
package abilities

import "github.com/yekbar-go/yekbar"

func find[T any](owner any, ability *T) { *ability, _ = yekbar.Find[T](owner) }
