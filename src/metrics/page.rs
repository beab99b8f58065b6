//! Renders metrics in the Prometheus text format. Names are written unchanged, even where they break Prometheus
//! conventions, because dashboards and alerts rely on etcd's names.

use super::Histogram;
use prometheus::TextEncoder;
use prometheus::proto::{self, LabelPair, Metric, MetricFamily, MetricType};
use std::time::Duration;

/// The Prometheus labels of one time series, as pairs of name and value. They distinguish the series from the other
/// series of the same metric.
pub(crate) type MetricLabels = Vec<LabelPair>;

/// Builds the labels of a Prometheus series from pairs of name and value. The pairs must be sorted by name.
pub(crate) fn labels<const N: usize>(pairs: [(&str, &str); N]) -> MetricLabels {
    let pairs = pairs.into_iter().map(|(name, value)| {
        let mut pair = LabelPair::default();
        pair.set_name(name.to_owned());
        pair.set_value(value.to_owned());
        pair
    });
    pairs.collect()
}

/// The set of Prometheus metrics that makes up one response to `/metrics`.
#[derive(Default)]
pub(crate) struct MetricsResponse(Vec<MetricFamily>);

impl MetricsResponse {
    /// Adds a counter metric that has a single value and no labels. The value of a counter never decreases, except when
    /// the member restarts.
    pub(crate) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.counters(name, help, [(MetricLabels::new(), value)]);
    }

    /// Adds a counter metric whose value is a duration. The duration is exported in seconds.
    #[cfg(not(simulated))]
    pub(crate) fn time(&mut self, name: &str, help: &str, value: Duration) {
        let metric = counter_metric(MetricLabels::new(), seconds(value));
        self.add(name, help, MetricType::COUNTER, vec![metric]);
    }

    /// Adds a counter metric called `name`. Each item of `values` becomes one series of the metric, with the item's
    /// labels.
    pub(crate) fn counters(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (MetricLabels, u64)>,
    ) {
        let values = values.into_iter();
        let metrics = values.map(|(labels, value)| counter_metric(labels, value as f64));
        self.add(name, help, MetricType::COUNTER, metrics.collect());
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
        let metrics = values.into_iter().map(|(labels, value)| {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(value);
            let mut metric = Metric::from_label(labels);
            metric.set_gauge(gauge);
            metric
        });
        self.add(name, help, MetricType::GAUGE, metrics.collect());
    }

    /// Adds a histogram metric called `name`. Each item of `histograms` becomes one series of the metric, with the
    /// item's labels.
    pub(crate) fn histograms<'h>(
        &mut self,
        name: &str,
        help: &str,
        histograms: impl IntoIterator<Item = (MetricLabels, &'h Histogram)>,
    ) {
        let metrics = histograms.into_iter().map(|(labels, histogram)| {
            let mut metric = Metric::from_label(labels);
            metric.set_histogram(encode_histogram(histogram));
            metric
        });
        self.add(name, help, MetricType::HISTOGRAM, metrics.collect());
    }

    fn add(&mut self, name: &str, help: &str, kind: MetricType, metrics: Vec<Metric>) {
        // A metric without any series is omitted entirely.
        if metrics.is_empty() {
            return;
        }
        let mut family = MetricFamily::default();
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(kind);
        family.set_metric(metrics);
        self.0.push(family);
    }

    /// Renders all metrics in the Prometheus text format, sorted by metric name.
    pub(crate) fn text(mut self) -> String {
        self.0
            .sort_unstable_by(|one, other| one.name().cmp(other.name()));
        let text = TextEncoder::new().encode_to_string(&self.0);
        text.expect("encoding the metrics cannot fail: each metric has a name and a value, and the output is a String")
    }
}

fn counter_metric(labels: MetricLabels, value: f64) -> Metric {
    let mut counter = proto::Counter::default();
    counter.set_value(value);
    let mut metric = Metric::from_label(labels);
    metric.set_counter(counter);
    metric
}

fn encode_histogram(histogram: &Histogram) -> proto::Histogram {
    let buckets: Vec<_> = histogram
        .cumulative()
        .map(|(bound, count)| {
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(seconds(bound));
            bucket.set_cumulative_count(count);
            bucket
        })
        .collect();
    let mut encoded = proto::Histogram::default();
    // The total is read after the buckets, so that no bucket exceeds it.
    encoded.set_sample_count(histogram.count());
    encoded.set_sample_sum(seconds(histogram.sum()));
    encoded.set_bucket(buckets);
    encoded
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
