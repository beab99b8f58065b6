//! Renders metrics in the Prometheus text format. Names are written unchanged, even where they break Prometheus
//! conventions, because dashboards and alerts rely on etcd's names. `prometheus-client` would append `_total`.

use super::Histogram;
use std::collections::BTreeMap;
use std::time::Duration;

/// The labels of one time series, each as `name="value"`.
pub(crate) type MetricLabels = Vec<String>;

/// Builds the labels of a Prometheus series from pairs of name and value. The pairs must be sorted by name.
pub(crate) fn labels<const N: usize>(pairs: [(&str, &str); N]) -> MetricLabels {
    let label = |(name, value)| format!("{name}=\"{}\"", escape(value).replace('"', "\\\""));
    pairs.into_iter().map(label).collect()
}

/// The set of Prometheus metrics that makes up one response to `/metrics`: the text of each, by name.
#[derive(Default)]
pub(crate) struct MetricsResponse(BTreeMap<String, String>);

impl MetricsResponse {
    /// Adds a counter metric that has a single value and no labels. The value of a counter never decreases, except when
    /// the member restarts.
    pub(crate) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.counters(name, help, [(MetricLabels::new(), value)]);
    }

    /// Adds a counter metric whose value is a duration. The duration is exported in seconds.
    #[cfg(not(simulated))]
    pub(crate) fn time(&mut self, name: &str, help: &str, value: Duration) {
        self.add(name, help, "counter", &sample(name, &[], seconds(value)));
    }

    /// Adds a counter metric called `name`. Each item of `values` becomes one series of the metric, with the item's
    /// labels.
    pub(crate) fn counters(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (MetricLabels, u64)>,
    ) {
        let line = |(labels, value): (MetricLabels, u64)| sample(name, &labels, value as f64);
        self.add(
            name,
            help,
            "counter",
            &String::from_iter(values.into_iter().map(line)),
        );
    }

    /// Adds a gauge metric that has a single value and no labels.
    pub(crate) fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.gauges(name, help, [(MetricLabels::new(), value)]);
    }

    /// Adds a gauge metric called `name`. Each item of `values` becomes one series of the metric, with the item's
    /// labels.
    pub(crate) fn gauges(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (MetricLabels, f64)>,
    ) {
        let line = |(labels, value): (MetricLabels, f64)| sample(name, &labels, value);
        self.add(
            name,
            help,
            "gauge",
            &String::from_iter(values.into_iter().map(line)),
        );
    }

    /// Adds a histogram metric called `name`. Each item of `histograms` becomes one series of the metric, with the
    /// item's labels.
    pub(crate) fn histograms<'h>(
        &mut self,
        name: &str,
        help: &str,
        histograms: impl IntoIterator<Item = (MetricLabels, &'h Histogram)>,
    ) {
        let lines =
            |(labels, histogram): (MetricLabels, _)| histogram_samples(name, &labels, histogram);
        self.add(
            name,
            help,
            "histogram",
            &String::from_iter(histograms.into_iter().map(lines)),
        );
    }

    fn add(&mut self, name: &str, help: &str, kind: &str, samples: &str) {
        // A metric without any series is omitted entirely.
        if !samples.is_empty() {
            let text = format!(
                "# HELP {name} {}\n# TYPE {name} {kind}\n{samples}",
                escape(help)
            );
            self.0.entry(name.to_owned()).or_default().push_str(&text);
        }
    }

    /// Renders all metrics in the Prometheus text format, sorted by metric name.
    pub(crate) fn text(self) -> String {
        self.0.into_values().collect()
    }
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n")
}

fn sample(name: &str, labels: &[String], value: f64) -> String {
    match labels {
        [] => format!("{name} {value}\n"),
        _ => format!("{name}{{{}}} {value}\n", labels.join(",")),
    }
}

fn histogram_samples(name: &str, labels: &[String], histogram: &Histogram) -> String {
    let bucket = |bound: &str, count: u64| {
        let labels = [labels, &[format!("le=\"{bound}\"")]].concat();
        sample(&format!("{name}_bucket"), &labels, count as f64)
    };
    let buckets = histogram.cumulative();
    let buckets =
        String::from_iter(buckets.map(|(bound, count)| bucket(&seconds(bound).to_string(), count)));
    // The total is read after the buckets, so that no bucket exceeds it.
    let count = histogram.count();
    buckets
        + &bucket("+Inf", count)
        + &sample(&format!("{name}_sum"), labels, seconds(histogram.sum()))
        + &sample(&format!("{name}_count"), labels, count as f64)
}

/// Converts `time` to seconds. The function divides the nanoseconds by 10^9 in a single step, because that gives the
/// float nearest to the exact value. For example, it returns 3.2768 rather than 3.2767999999999997.
fn seconds(time: Duration) -> f64 {
    time.as_nanos() as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::histogram::GRPC_CALL_BUCKETS;

    #[test]
    fn metric_names_are_not_rewritten_to_follow_prometheus_conventions() {
        let mut page = MetricsResponse::default();
        page.gauge("x_applied_total", "Applied.", 7.0);
        page.counter("x_health_success", "Good checks.", 2);
        page.gauges("x_nothing", "Nothing.", []);
        page.counters("x_a_total", "A.", [(labels([("To", "b\"c")]), 1)]);
        let expected = "# HELP x_a_total A.\n# TYPE x_a_total counter\nx_a_total{To=\"b\\\"c\"} 1\n\
                        # HELP x_applied_total Applied.\n# TYPE x_applied_total gauge\nx_applied_total 7\n\
                        # HELP x_health_success Good checks.\n# TYPE x_health_success counter\nx_health_success 2\n";
        assert_eq!(page.text(), expected);
    }

    #[test]
    fn histogram_bucket_bounds_are_formatted_as_in_etcd() {
        let histogram = Histogram::new(&GRPC_CALL_BUCKETS);
        histogram.observe(Duration::from_millis(2_000));
        let mut page = MetricsResponse::default();
        page.histograms("x_seconds", "X.", [(MetricLabels::new(), &histogram)]);
        let text = page.text();
        for line in [
            "x_seconds_bucket{le=\"0.005\"} 0",
            "x_seconds_bucket{le=\"1\"} 0",
            "x_seconds_bucket{le=\"2.5\"} 1",
            "x_seconds_bucket{le=\"+Inf\"} 1",
            "x_seconds_sum 2",
            "x_seconds_count 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
    }
}
