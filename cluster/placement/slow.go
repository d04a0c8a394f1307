package placement

// allowSlow lets workers with slow disks be chosen: there are not enough others for all copies,
// and a slow copy is better than none.
func allowSlow(judged []Evaluation) {
	for i := range judged {
		if judged[i].Refusal == SlowDisk {
			judged[i].Refusal, judged[i].Detail = "", ""
		}
	}
}
