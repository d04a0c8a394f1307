package messages

import "fmt"

// Reason describes the measurement.
func (l *SlowLink) Reason() string {
	direction := "receives"
	if l.Outbound {
		direction = "sends"
	}
	return fmt.Sprintf("the host %s %.1f Mbit/s, another host %.0f Mbit/s",
		direction, float64(l.BytesPerSecond)*8/1e6, float64(l.ReferenceBytesPerSecond)*8/1e6)
}
