package life

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// The layout of the picture, in pixels.
const (
	pictureWidth = 860
	plotLeft     = 50
	plotWidth    = pictureWidth - plotLeft - 20
	plotTop      = 60
	panelHeight  = 100
	panelGap     = 45
)

// curve is a line in a panel.
type curve struct {
	name, color string
	value       func(sample) float64
}

func gaugeCurve(gauge, color string) curve {
	return curve{gauge, color, gaugeOf(gauge)}
}

var panels = [][]curve{
	{gaugeCurve(memory, "#1f77b4"), {"histories, MiB", "#2ca02c", func(s sample) float64 { return s.History }}},
	{gaugeCurve(disk, "#1f77b4"), gaugeCurve(archiveSize, "#2ca02c")},
	{{"slowest write of each hour, seconds", "#d62728", func(s sample) float64 { return s.Pause.Seconds() }}},
}

// canvas is an SVG picture of a record.
type canvas struct {
	bytes.Buffer
	*record
}

// picture draws memory, disk and pauses over time, and marks the events.
func (r *record) picture() []byte {
	c := &canvas{record: r}
	bottom := float64(plotTop + len(panels)*(panelHeight+panelGap) - panelGap)
	fmt.Fprintf(c, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %.0f" font-family="sans-serif" font-size="12">`+"\n", pictureWidth, bottom+95)
	c.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")

	var legend []string
	for i, h := range r.Events {
		x := c.x(h.Began)
		c.line(x, plotTop-25, x, bottom, "#ddd")
		c.text(x, float64(plotTop-30-12*(i%2)), "middle", "black", h.Mark)
		legend = append(legend, h.Mark+": "+h.Name)
	}
	for i, curves := range panels {
		c.panel(float64(plotTop+i*(panelHeight+panelGap)), curves)
	}
	c.timeAxis(bottom + 16)
	slices.Sort(legend)
	for i, entry := range slices.Compact(legend) {
		c.text(float64(plotLeft+i%4*plotWidth/4), bottom+45+float64(i/4*16), "start", "black", entry)
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

func (c *canvas) x(at time.Duration) float64 {
	return plotLeft + plotWidth*min(1, at.Seconds()/c.Length.Seconds())
}

// panel draws curves on a common scale that begins at zero.
func (c *canvas) panel(top float64, curves []curve) {
	highest := 1.0
	for _, curve := range curves {
		for _, s := range c.Samples {
			highest = max(highest, math.Ceil(curve.value(s)))
		}
	}
	base := top + panelHeight
	c.line(plotLeft, base, plotLeft+plotWidth, base, "black")
	c.line(plotLeft, base, plotLeft, top, "black")
	c.text(plotLeft-5, base, "end", "black", "0")
	c.text(plotLeft-5, top+8, "end", "black", fmt.Sprint(highest))
	for i, curve := range curves {
		var points []string
		for _, s := range c.Samples {
			points = append(points, fmt.Sprintf("%.1f,%.1f", c.x(s.At), base-panelHeight*curve.value(s)/highest))
		}
		fmt.Fprintf(c, `<polyline fill="none" stroke="%s" points="%s"/>`+"\n", curve.color, strings.Join(points, " "))
		c.text(float64(plotLeft+i*160), top-8, "start", curve.color, curve.name)
	}
}

func (c *canvas) timeAxis(y float64) {
	unit, format := fullDay, "day %d"
	if c.Length <= fullDay {
		unit, format = time.Hour, "%d h"
	}
	units := int(c.Length / unit)
	for i := 0; i <= units; i += units/10 + 1 {
		c.text(c.x(time.Duration(i)*unit), y, "middle", "black", fmt.Sprintf(format, i))
	}
}

func (c *canvas) line(x1, y1, x2, y2 float64, color string) {
	fmt.Fprintf(c, `<line x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f" stroke="%s"/>`+"\n", x1, y1, x2, y2, color)
}

func (c *canvas) text(x, y float64, anchor, color, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" text-anchor="%s" fill="%s">%s</text>`+"\n", x, y, anchor, color, text)
}
